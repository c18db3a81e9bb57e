package reconcile

// byNamespace is a workqueue.Queue in which namespaces take turns, so that one tenant's backlog does not delay another's objects.
// The workqueue serializes the calls.
type byNamespace struct {
	turns   []string // the namespaces that have keys
	waiting map[string][]Key
	length  int
}

func (q *byNamespace) Len() int  { return q.length }
func (q *byNamespace) Touch(Key) {}

func (q *byNamespace) Push(key Key) {
	if q.waiting == nil {
		q.waiting = map[string][]Key{}
	}
	if len(q.waiting[key.Namespace]) == 0 {
		q.turns = append(q.turns, key.Namespace)
	}
	q.waiting[key.Namespace] = append(q.waiting[key.Namespace], key)
	q.length++
}

func (q *byNamespace) Pop() Key {
	namespace := q.turns[0]
	keys := q.waiting[namespace]
	q.turns = q.turns[1:]
	q.length--
	if len(keys) == 1 {
		delete(q.waiting, namespace)
	} else {
		q.waiting[namespace], q.turns = keys[1:], append(q.turns, namespace)
	}
	return keys[0]
}
