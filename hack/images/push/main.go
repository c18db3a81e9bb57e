// Command push uploads image archives of hack/images, each to the name that it carries, and prints their digests.
// It needs no Docker daemon. Credentials come from Docker's configuration file and its credential helpers.
//
//	push ARCHIVE...
//	push --check NAME:TAG...    # only verifies that the registry would accept these
//
// It is a module of its own, so that the modules that only write images do not depend on a registry client.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err == nil {
		return
	}
	fmt.Fprintf(os.Stderr, "push: error: %v\n", err)
	if denied(err) {
		fmt.Fprintln(os.Stderr, "push: hint: the registry refused your credentials; store valid ones in ~/.docker/config.json, with docker login or crane auth login")
	}
	os.Exit(1)
}

func run(ctx context.Context, archives []string) error {
	if len(archives) == 0 {
		return errors.New("usage: push ARCHIVE [ARCHIVE ...]")
	}
	if archives[0] == "--check" {
		return checkAccess(ctx, archives[1:])
	}
	for _, archive := range archives {
		pushed, err := push(ctx, archive)
		if err != nil {
			return fmt.Errorf("%s: %w", archive, err)
		}
		fmt.Println(pushed)
	}
	return nil
}

// accessTimeout limits checkAccess, for a registry that does not respond.
const accessTimeout = 30 * time.Second

// checkAccess starts and cancels an upload to each repository.
func checkAccess(ctx context.Context, references []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, accessTimeout, errors.New("the registry does not respond"))
	defer cancel()
	for _, reference := range references {
		tag, err := parseTag(reference)
		if err != nil {
			return err
		}
		result := make(chan error, 1) // the library takes no context here
		go func() { result <- remote.CheckPushPermission(tag, authn.DefaultKeychain, remote.DefaultTransport) }()
		select {
		case err = <-result:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if err != nil {
			return fmt.Errorf("cannot push to %s: %w", tag.Repository, err)
		}
	}
	return nil
}

// denied reports whether the registry rejected the credentials.
func denied(err error) bool {
	failure, ok := errors.AsType[*transport.Error](err)
	return ok && (failure.StatusCode == http.StatusUnauthorized || failure.StatusCode == http.StatusForbidden)
}

// push uploads the archive as an OCI image index and returns NAME:TAG@DIGEST.
func push(ctx context.Context, archive string) (string, error) {
	dir, err := os.MkdirTemp("", "isthmus-push-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := unpack(archive, dir); err != nil {
		return "", err
	}
	reference, index, err := load(dir)
	if err != nil {
		return "", err
	}
	tag, err := parseTag(reference)
	if err != nil {
		return "", err
	}
	if err := remote.WriteIndex(tag, index, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
		return "", fmt.Errorf("upload %s: %w", tag, err)
	}
	digest, err := index.Digest()
	return fmt.Sprintf("%s@%s", tag, digest), err
}

// parseTag requires a registry host in the name. Without one, the image would go to Docker Hub.
func parseTag(reference string) (name.Tag, error) {
	tag, err := name.NewTag(reference, name.StrictValidation)
	if err != nil {
		return name.Tag{}, fmt.Errorf("image name %q is not REGISTRY-HOST/PATH:TAG: %w", reference, err)
	}
	return tag, nil
}
