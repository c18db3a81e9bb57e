package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// stateTimeout bounds the write of one Secret, readTimeout reading all of them.
	stateTimeout, readTimeout = 5 * time.Second, 30 * time.Second
	// orphanedAfter is when a part that no head names is none whose head is about to be written.
	orphanedAfter = 10 * time.Minute
)

// ErrOvertaken is of a write by who does not know the newest state.
var ErrOvertaken = errors.New("another control plane replica changed the state")

// State keeps files in Secrets of the mesh's own namespace, so that a control plane has no volume. It implements trust/store's
// Keeper. Each write names the version that was read or written before: who works with an older state writes nothing.
//
// Each file is compressed and split into Secrets named isthmus-state.PATH. The first holds the checksum and is written last, so a
// file is replaced atomically. Callers write at these times:
//
//   - Keys, federation documents, the audit log and virtual IPs: before use, so a crash loses nothing.
//   - Last valid versions: after a second. After a crash, the previous valid version may apply.
//   - Slots: every 2 s. A new leader skips generations, so none is reused.
//   - Issued certificates: every minute. Unrecorded ones are renewed, and a root CA rotation waits for that.
//   - Imported catalogues, gateway addresses and JWT keys: every minute. A new leader fetches them again.
type State struct {
	client    *Client
	root      string     // folder that names are relative to
	overtaken chan error // of capacity 1

	mu    sync.Mutex        // guards below, and is held over each write
	heads map[string]head   // by path; nil: not read yet
	files map[string][]byte // as they were read, until their folder is asked for
	// unanswered are the sums of writes that may have counted though they failed, by path.
	unanswered map[string][]string
	fence      string   // path of a file that a successor writes first; empty: none
	orphans    []string // parts that a crash has left, until Fence deletes them
}

// State is that of the files below a folder.
func (c *Client) State(root string) *State {
	return &State{client: c, root: root, overtaken: make(chan error, 1), unanswered: map[string][]string{}}
}

// Watch returns ErrOvertaken as soon as a write has met that of somebody else: who has this State must begin anew. It returns nil when ctx ends.
func (s *State) Watch(ctx context.Context) error {
	select {
	case err := <-s.overtaken:
		return err
	case <-ctx.Done():
		return nil
	}
}

// Fence names a file that each control plane writes before any other. From now on it is looked at before each write: one that was frozen
// and replaced then adds no file either, and brings none back that its successor has removed.
// Fence also deletes the parts that a crash has left, so that only the leader does.
func (s *State) Fence(file string) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), stateTimeout)
	defer cancel()
	s.discard(ctx, s.orphans)
	s.orphans = nil
	s.fence, err = filepath.Rel(s.root, file)
	return err
}

func (s *State) secrets(verb string) *rest.Request {
	return s.client.server.Core().Verb(verb).Namespace(mesh.SystemNamespace).Resource("secrets")
}

// Files are those of a folder, by name. Each folder is asked for once.
func (s *State) Files(folder string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heads == nil {
		if err := s.read(); err != nil {
			return nil, err
		}
	}
	out := map[string][]byte{}
	for path, data := range s.files {
		if filepath.Join(s.root, filepath.Dir(path)) == filepath.Clean(folder) {
			out[filepath.Base(path)] = data
			delete(s.files, path)
		}
	}
	return out, nil
}

// read reads all that there is.
func (s *State) read() error {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	var list corev1.SecretList
	if err := s.secrets("GET").Param("labelSelector", stateLabel).Do(ctx).Into(&list); err != nil {
		return s.client.server.Explain(err, "read the state of the control plane")
	}
	parts := map[string]*corev1.Secret{}
	for i, secret := range list.Items {
		if secret.Labels[stateLabel] == statePart {
			parts[secret.Name] = &list.Items[i]
		}
	}
	heads, files := map[string]head{}, map[string][]byte{}
	for _, secret := range list.Items {
		if secret.Labels[stateLabel] == statePart {
			continue
		}
		data, err := fileOf(&secret, parts)
		if err != nil {
			return damaged(&secret, err)
		}
		h := headOf(&secret.ObjectMeta)
		heads[h.path], files[h.path] = h, data
		for _, name := range h.following() {
			delete(parts, name)
		}
	}
	s.heads, s.files = heads, files
	maps.DeleteFunc(parts, func(_ string, p *corev1.Secret) bool { return time.Since(p.CreationTimestamp.Time) < orphanedAfter })
	s.orphans = slices.Collect(maps.Keys(parts))
	return nil
}

func damaged(head *corev1.Secret, err error) error {
	err = fmt.Errorf("state in Secret %s/%s is damaged: %w", head.Namespace, head.Name, err)
	return hint.Wrap(hint.Code(err, "state_damaged"), "restore the Secret from a backup; without a backup, delete all Secrets with the label "+stateLabel+" and join again with a new token")
}

// discard deletes parts that no head names. What stays is found by who reads the state next.
func (s *State) discard(ctx context.Context, parts []string) {
	for _, name := range parts {
		s.secrets("DELETE").Name(name).Do(ctx)
	}
}

// Keep replaces a file, and returns when the API server has it.
func (s *State) Keep(folder, name string, data []byte) error {
	path, err := filepath.Rel(s.root, filepath.Join(folder, name))
	if err != nil {
		return err
	}
	all, err := secretsOf(path, data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(len(all))*stateTimeout)
	defer cancel()
	for _, part := range all[1:] {
		if err := s.secrets("POST").Body(part).Do(ctx).Error(); err != nil && !apierrors.IsAlreadyExists(err) {
			return s.client.server.Explain(err, "keep "+path)
		}
	}
	first := all[0]
	err = s.swap(ctx, path, func(version string) (head, error) {
		request := s.secrets("POST")
		if first.ResourceVersion = version; version != "" {
			request = s.secrets("PUT").Name(first.Name)
		}
		var written corev1.Secret
		err := request.Body(first).Do(ctx).Into(&written)
		return headOf(&written.ObjectMeta), err
	})
	if sum := first.Annotations[stateSum]; err != nil && !errors.Is(err, ErrOvertaken) && !slices.Contains(s.unanswered[path], sum) {
		s.unanswered[path] = append(s.unanswered[path], sum)
	}
	return err
}

// Forget removes a file. A missing one is no error.
func (s *State) Forget(folder, name string) error {
	path, err := filepath.Rel(s.root, filepath.Join(folder, name))
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), stateTimeout)
	defer cancel()
	if len(s.unanswered[path]) > 0 {
		if err := s.catchUp(ctx, path); err != nil {
			return err
		}
	}
	return s.swap(ctx, path, func(version string) (head, error) {
		if version == "" {
			return head{}, nil
		}
		only := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &version}}
		return head{}, s.secrets("DELETE").Name(secretName(path)).Body(only).Do(ctx).Error()
	})
}

// swap changes the head of a file by a request that names the version known here.
func (s *State) swap(ctx context.Context, path string, change func(version string) (head, error)) error {
	if s.fence != "" {
		if _, err := s.present(ctx, s.fence); err != nil {
			return err
		}
	}
	next, err := change(s.heads[path].version)
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) {
		if err := s.catchUp(ctx, path); err != nil {
			return err
		}
		next, err = change(s.heads[path].version)
	}
	if err != nil {
		return s.client.server.Explain(err, "keep "+path)
	}
	if before := s.heads[path]; before.sum != next.sum {
		s.discard(ctx, before.following())
	}
	delete(s.unanswered, path)
	if s.heads[path] = next; next.version == "" {
		delete(s.heads, path)
	}
	return nil
}

// catchUp takes over the version of a head that has nothing of another control plane: the answer to a write was lost, or somebody has
// labelled the Secret, or deleted it.
func (s *State) catchUp(ctx context.Context, path string) error {
	now, err := s.present(ctx, path)
	if err != nil {
		return err
	}
	if s.heads[path] = now; now.version == "" {
		delete(s.heads, path)
	}
	return nil
}

// present reads the head of a file; zero if there is none, ErrOvertaken if it is by another control plane.
func (s *State) present(ctx context.Context, path string) (head, error) {
	var secret corev1.Secret
	err := s.secrets("GET").Name(secretName(path)).Do(ctx).Into(&secret)
	if apierrors.IsNotFound(err) {
		return head{}, nil
	} else if err != nil {
		return head{}, s.client.server.Explain(err, "read "+path)
	}
	if now := headOf(&secret.ObjectMeta); s.own(now) {
		return now, nil
	}
	err = hint.Wrap(hint.Code(fmt.Errorf("%s: %w", path, ErrOvertaken), "state_changed"), "retry after this control plane has restarted; it restarts automatically to reload the state")
	select {
	case s.overtaken <- err:
	default:
	}
	return head{}, err
}

// own tells whether a head is of what was read or written here last.
func (s *State) own(h head) bool {
	return h.sum != "" && h.sum == s.heads[h.path].sum || slices.Contains(s.unanswered[h.path], h.sum)
}

// Damaged names the Secrets of folders in use that somebody has deleted or edited since they were read or written here: the next control plane
// would stumble over them. Only those are read whose versions are others.
func (s *State) Damaged(ctx context.Context) ([]string, error) {
	s.mu.Lock()
	before := maps.Clone(s.heads)
	maps.DeleteFunc(before, func(path string, _ head) bool { _, unused := s.files[path]; return unused })
	s.mu.Unlock()
	list, err := s.client.server.Metadata.Resource(corev1.SchemeGroupVersion.WithResource("secrets")).Namespace(mesh.SystemNamespace).List(ctx, metav1.ListOptions{LabelSelector: stateLabel})
	if err != nil {
		return nil, s.client.server.Explain(err, "check the state of the control plane")
	}
	versions := map[string]string{}
	for _, m := range list.Items {
		versions[m.Name] = m.ResourceVersion
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for path, h := range before {
		whole := versions[secretName(path)] == h.version && !slices.ContainsFunc(h.following(), func(part string) bool { return versions[part] == "" })
		if whole || s.heads[path] != h || len(s.unanswered[path]) > 0 {
			continue
		}
		if whole, err = s.intact(ctx, h); err != nil {
			return nil, err
		} else if !whole {
			out = append(out, secretName(path))
		}
	}
	slices.Sort(out)
	return out, nil
}

// intact tells whether a file is still what its head said.
func (s *State) intact(ctx context.Context, h head) (bool, error) {
	all := map[string]*corev1.Secret{}
	for _, name := range append(h.following(), secretName(h.path)) {
		all[name] = &corev1.Secret{}
		if err := s.secrets("GET").Name(name).Do(ctx).Into(all[name]); err != nil && !apierrors.IsNotFound(err) {
			return false, s.client.server.Explain(err, "get Secret "+name)
		}
		if all[name].Labels[stateLabel] == "" {
			return false, nil
		}
	}
	first := all[secretName(h.path)]
	_, err := fileOf(first, all)
	return err == nil && first.Annotations[stateSum] == h.sum, nil
}
