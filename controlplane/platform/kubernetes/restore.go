package kubernetes

import (
	"context"
	"log/slog"
	"path/filepath"

	"isthmus.dev/isthmus/controlplane/platform/restored"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/trust/store"
)

// originFile, in leadersDir, holds the UID of its own Secret. The API server gives a restored Secret another UID.
const originFile = "origin"

// stateReader reads single files of the state Secrets.
type stateReader interface {
	StateFile(ctx context.Context, path string) ([]byte, error)
	SecretUID(ctx context.Context, path string) (string, error)
}

// clusterState is the stateReader of a cluster.
type clusterState struct {
	*kube.Client
	*kube.State
}

// noticeRestore treats state Secrets that were restored as `isthmus cluster restore` treats a backup. It must precede the
// leader's own reading of the state, and needs a keeper of its own, because a keeper hands out each directory once.
func noticeRestore(ctx context.Context, api stateReader, keeper store.Keeper, dir string, log *slog.Logger) error {
	const path = leadersDir + "/" + originFile
	recorded, err := api.StateFile(ctx, path)
	if err != nil {
		return err
	}
	uid, err := api.SecretUID(ctx, path)
	if err != nil || uid != "" && uid == string(recorded) {
		return err
	}
	leaders, err := store.OpenKept(filepath.Join(dir, leadersDir), keeper)
	if err == nil {
		err = claimSecrets(leaders)
	}
	if err == nil && len(recorded) > 0 && string(recorded) != originUnknown {
		log.Warn("the state Secrets were restored from a backup", "hint", "isthmus check shows what needs a confirmation")
		err = restored.Mark(dir, keeper, restored.Options{})
	}
	if err == nil && uid == "" {
		if err = leaders.Write(originFile, []byte(originUnknown)); err == nil {
			uid, err = api.SecretUID(ctx, path)
		}
	}
	if err != nil {
		return err
	}
	return leaders.Write(originFile, []byte(uid))
}

// originUnknown is the content of originFile until its Secret has a UID.
const originUnknown = "new"
