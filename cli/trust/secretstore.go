package trust

import (
	"cmp"
	"context"
	"errors"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
)

// secretStore changes the secrets of the selected cluster: ordinary Secrets on Kubernetes, the control plane's own elsewhere.
type secretStore struct {
	g    *command.Globals
	open command.Opener
}

func (s secretStore) create(ctx context.Context, name string, files credential.Files) (out *adminpb.Secret, err error) {
	if !s.g.InKubernetes() {
		err = command.WithClient(ctx, s.g, func(ctx context.Context, cp command.Client) (err error) {
			out, err = cp.Secrets.CreateSecret(ctx, &adminpb.CreateSecretRequest{Namespace: s.g.Namespace, Name: name, Certificate: files.Chain, Key: files.Key, Authorities: files.CA})
			return err
		})
		return out, err
	}
	c, err := credential.Check(s.name(name), files, time.Now())
	if err != nil {
		return nil, err
	}
	out = &adminpb.Secret{
		Namespace: c.Name.Namespace, Name: name, Hosts: c.Hosts, NotAfterUnix: c.NotAfter.Unix(), Authorities: len(c.CA) > 0, Fingerprint: credential.Fingerprint(c),
	}
	err = s.onKubernetes(ctx, func(ctx context.Context, secrets command.SecretWriter) (err error) {
		out.Replaced, err = secrets.PutTLSSecret(ctx, c)
		return err
	})
	return out, err
}

func (s secretStore) delete(ctx context.Context, name string) error {
	if s.g.InKubernetes() {
		return s.onKubernetes(ctx, func(ctx context.Context, secrets command.SecretWriter) error {
			return secrets.DeleteTLSSecret(ctx, s.name(name))
		})
	}
	return command.WithClient(ctx, s.g, func(ctx context.Context, cp command.Client) error {
		_, err := cp.Secrets.DeleteSecret(ctx, &adminpb.DeleteSecretRequest{Namespace: s.g.Namespace, Name: name})
		return err
	})
}

func (s secretStore) name(name string) mesh.CredentialName {
	return mesh.CredentialName{Namespace: cmp.Or(s.g.Namespace, mesh.SystemNamespace), Name: name}
}

func (s secretStore) onKubernetes(ctx context.Context, change func(context.Context, command.SecretWriter) error) error {
	if s.g.Admin != "" || s.g.Cluster != "" {
		return exit.Usagef("--context and --kubeconfig cannot be combined with --admin or --cluster")
	}
	platform, err := s.open(s.g.Kubernetes)
	if err != nil {
		return err
	}
	secrets, ok := platform.(command.SecretWriter)
	if !ok {
		return errors.New("this program cannot write Kubernetes Secrets; use kubectl")
	}
	ctx, cancel := context.WithTimeout(ctx, s.g.Timeout)
	defer cancel()
	return change(ctx, secrets)
}
