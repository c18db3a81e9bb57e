// Package machine is a plain machine's side of enrollment: the stored enrollments, and the clients that register its workloads.
// controlplane/machines is the other side.
package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// DefaultDir holds one file per enrollment. DirEnv names another directory.
	DefaultDir = "/var/lib/isthmus-machine"
	DirEnv     = "ISTHMUS_MACHINE_DIR"
	// ControlPlaneRun is the run directory of the package's control plane.
	ControlPlaneRun = "/run/isthmus"
	// CodeNoEnrollment is the error code of [Find] when no enrollment matches.
	CodeNoEnrollment = "no_enrollment"

	extension = ".json"
)

// Dir returns the directory of this machine's enrollments.
func Dir(env func(string) string) string {
	if dir := env(DirEnv); dir != "" {
		return dir
	}
	return DefaultDir
}

// User returns the user as which the package runs the proxies of a role.
func User(role mesh.ProxyKind) string {
	if role == mesh.Sidecar {
		return "isthmus-proxy"
	}
	return "isthmus-" + string(role)
}

// KindOf returns the kind of proxy that a token's role runs.
func KindOf(role string) mesh.ProxyKind {
	if role == string(mesh.EgressRole) {
		return mesh.Ingress
	}
	return mesh.ProxyKind(role)
}

// Enrollment is one identity that this machine may give to its proxies. Its file contains a secret.
type Enrollment struct {
	Name           string         `json:"name"`
	Cluster        string         `json:"cluster"`
	ControlPlane   string         `json:"controlPlane"` // HOST:PORT, or several with commas
	Role           mesh.ProxyKind `json:"role"`
	Namespace      string         `json:"namespace"`
	ServiceAccount string         `json:"serviceAccount"`
	Group          string         `json:"group,omitempty"`
	// Egress is set for an egress gateway, whose Role is mesh.Ingress. The control plane chooses its labels.
	Egress bool `json:"egress,omitempty"`
	// Address is where others reach this machine. If it is empty, it is detected at each registration.
	Address string `json:"address,omitempty"`
	Zone    string `json:"zone,omitempty"`
	// Token is the ID of the token that was used.
	Token string `json:"token"`
	// ServerKey is the SHA-256 of the control plane's public key.
	ServerKey []byte `json:"serverKey"`
	Secret    []byte `json:"secret"`
	// Mark is the SO_MARK of connections to the control plane, for a sidecar whose own rules would redirect them.
	Mark uint32 `json:"-"`
	// inspect replaces the reading of this host's interfaces in tests.
	inspect func() *adminpb.MachineHost
}

func read(path string) (Enrollment, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return Enrollment{}, fmt.Errorf("read the enrollment: %w", err)
	}
	var e Enrollment
	if json.Unmarshal(raw, &e) != nil || !mesh.IsLabel(e.Name) || len(e.Secret) == 0 { // the decoder's error may quote the secret
		return Enrollment{}, hint.Wrap(hint.Code(fmt.Errorf("the enrollment in %s is damaged", path), "enrollment_damaged"),
			"revoke the machine with 'isthmus machine revoke', and enroll it again with --replace and its --name")
	}
	return e, nil
}

// Names lists the enrollments in dir, also those that this user may not read.
func Names(dir string) (names []string) {
	files, _ := os.ReadDir(dir) // without the directory there are none
	for _, file := range files {
		if name, ok := strings.CutSuffix(file.Name(), extension); ok {
			names = append(names, name)
		}
	}
	return names
}

// Read returns the enrollment in dir that has a name.
func Read(dir, name string) (Enrollment, error) {
	e, err := read(filepath.Join(dir, name+extension))
	if errors.Is(err, fs.ErrPermission) {
		err = hint.Wrap(err, "run the command with sudo")
	}
	return e, err
}

// Filter selects enrollments. An empty field matches all.
type Filter struct {
	Name                      string
	Role                      mesh.ProxyKind
	Namespace, ServiceAccount string
}

func (f Filter) matches(e Enrollment) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	return is(f.Name, e.Name) && is(string(f.Role), string(e.Role)) && is(f.Namespace, e.Namespace) && is(f.ServiceAccount, e.ServiceAccount)
}

func (f Filter) String() string {
	var parts []string
	for _, p := range [][2]string{{"name", f.Name}, {"role", string(f.Role)}, {"namespace", f.Namespace}, {"service account", f.ServiceAccount}} {
		if p[1] != "" {
			parts = append(parts, p[0]+" "+p[1])
		}
	}
	return strings.Join(parts, ", ")
}

// Find returns the only enrollment in dir that matches. It ignores files that this user may not read: those are other roles'.
func Find(dir string, f Filter) (Enrollment, error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Enrollment{}, fmt.Errorf("list this machine's enrollments: %w", err)
	}
	var all []Enrollment
	var damaged error
	const enroll = "create a token with 'isthmus machine token create', then run here: sudo isthmus machine enroll --token -"
	fix := enroll
	for _, file := range files {
		if filepath.Ext(file.Name()) != extension {
			continue
		}
		switch e, err := read(filepath.Join(dir, file.Name())); {
		case errors.Is(err, fs.ErrPermission):
			fix = "run the command with sudo, or " + enroll
		case err != nil:
			damaged = err
		default:
			all = append(all, e)
		}
	}
	matching := slices.DeleteFunc(slices.Clone(all), func(e Enrollment) bool { return !f.matches(e) })
	switch {
	case len(matching) == 1:
		return matching[0], nil
	case len(matching) > 1:
		return Enrollment{}, hint.Wrap(hint.Code(fmt.Errorf("this machine has several enrollments: %s", describe(matching)), "usage"),
			"select one by its name, namespace or service account")
	case damaged != nil:
		return Enrollment{}, damaged
	case len(all) > 0:
		err = fmt.Errorf("this machine has no enrollment with %s; it has %s", f, describe(all))
	default:
		err = errors.New("this machine is not enrolled")
	}
	return Enrollment{}, hint.Wrap(hint.Code(err, CodeNoEnrollment), fix)
}

func describe(list []Enrollment) string {
	var parts []string
	for _, e := range list {
		parts = append(parts, fmt.Sprintf("%s (%s, %s/%s)", e.Name, e.Role, e.Namespace, e.ServiceAccount))
	}
	return strings.Join(parts, ", ")
}
