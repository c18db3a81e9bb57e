package etcd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/config"
)

// loadingKey exists while a dump is being loaded. Its value is the load's ID.
const loadingKey = prefix + "loading"

// dumped is one key of a dump.
type dumped struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
	// Created orders the objects by age, which decides conflicts between them. It is 0 for other keys.
	Created int64 `json:"created,omitempty"`
}

// Dump returns all objects, VIPs and slots at one revision, without their history, and the number of objects.
func (s *Store) Dump(ctx context.Context) (dump []byte, count int, err error) {
	all := []dumped{}
	for from, revision, more := prefix, int64(0), true; more; {
		end := clientv3.GetPrefixRangeEnd(prefix)
		if from <= ReplicasPrefix { // a backup has the replicas' state as files
			end = ReplicasPrefix
		}
		response, err := s.page(ctx, from, end, revision)
		if errors.Is(err, config.ErrCompacted) {
			all, count, from, revision = all[:0], 0, prefix, 0
			continue
		} else if err != nil {
			return nil, 0, err
		}
		revision, more = cmp.Or(revision, response.Header.GetRevision()), response.More
		for _, kv := range response.Kvs {
			one := dumped{Key: string(kv.Key), Value: kv.Value}
			if strings.HasPrefix(one.Key, objects) {
				one.Created = kv.CreateRevision
				count++
			}
			if from = one.Key + "\x00"; one.Key != formatKey && one.Key != loadingKey {
				all = append(all, one)
			}
		}
		if !more && end == ReplicasPrefix {
			from, more = clientv3.GetPrefixRangeEnd(ReplicasPrefix), true
		}
	}
	dump, err = json.Marshal(all)
	return dump, count, err
}

// Load writes a dump into a registry without objects, and reports whether it did. It adds leap to the generation of each
// slot, because later generations were published after the dump. A load that was interrupted starts over.
func (s *Store) Load(ctx context.Context, dump []byte, id string, leap uint32) (loaded bool, err error) {
	var all []dumped
	if err := json.Unmarshal(dump, &all); err != nil {
		return false, fmt.Errorf("decode the registry's dump: %w", err)
	}
	if ok, err := s.beginLoad(ctx, id); err != nil || !ok {
		return false, err
	}
	// One transaction for each age keeps the order of the objects.
	slices.SortStableFunc(all, func(a, b dumped) int { return cmp.Compare(a.Created, b.Created) })
	var batch []clientv3.Op
	size := 0
	for i, one := range all {
		if !strings.HasPrefix(one.Key, prefix) {
			return false, fmt.Errorf("the registry's dump has the foreign key %.200q", one.Key)
		}
		value := leapt(one, leap)
		if len(batch) > 0 && (one.Created != all[i-1].Created || len(batch) == readSize-1 || size+len(value) > maxTxnBytes/2) {
			if err := s.loadBatch(ctx, id, batch...); err != nil {
				return false, err
			}
			batch, size = nil, 0
		}
		batch, size = append(batch, clientv3.OpPut(one.Key, string(value))), size+len(value)
	}
	if err := s.loadBatch(ctx, id, batch...); err != nil {
		return false, err
	}
	return true, s.loadBatch(ctx, id, clientv3.OpDelete(loadingKey))
}

// beginLoad claims and clears a registry that has no objects, or only those of an interrupted load.
func (s *Store) beginLoad(ctx context.Context, id string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	claim := []clientv3.Op{
		clientv3.OpDelete(objects, clientv3.WithPrefix()), clientv3.OpDelete(vips, clientv3.WithPrefix()), clientv3.OpDelete(slotsAt, clientv3.WithPrefix()),
		clientv3.OpPut(loadingKey, id),
	}
	for _, condition := range []clientv3.Cmp{
		clientv3.Compare(clientv3.CreateRevision(loadingKey), ">", 0), clientv3.Compare(clientv3.CreateRevision(objects), "=", 0).WithPrefix(),
	} {
		response, err := s.commit(ctx, []clientv3.Cmp{condition}, claim, nil)
		if err != nil {
			return false, explain(fmt.Errorf("prepare the registry for a dump: %w", err))
		}
		if response.Succeeded {
			return true, nil
		}
	}
	return false, nil
}

func (s *Store) loadBatch(ctx context.Context, id string, ops ...clientv3.Op) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := s.commit(ctx, []clientv3.Cmp{clientv3.Compare(clientv3.Value(loadingKey), "=", id)}, ops, nil)
	if err != nil {
		return explain(fmt.Errorf("load a dump into the registry: %w", err))
	}
	if !response.Succeeded {
		return errors.New("another control plane is loading a dump into the same registry")
	}
	return nil
}

// leapt returns the value of a key, with higher generations if it is a placement.
func leapt(one dumped, leap uint32) []byte {
	if !strings.HasPrefix(one.Key, slotsAt) {
		return one.Value
	}
	placement, err := readPlacement("", one.Value)
	if err != nil {
		return one.Value // LoadAllocated ignores it
	}
	for i := range placement.Slots {
		placement.Slots[i].Slot.Generation += leap
	}
	value, err := json.Marshal(store(placement))
	if err != nil {
		return one.Value
	}
	return value
}
