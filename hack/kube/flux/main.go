// Command flux applies the manifests on standard input with Flux's own library, as a Kustomization with prune: true does.
// It prints each object that it changed. INVENTORY is the file in which one run leaves its objects for the next.
//
//	flux CONTEXT INVENTORY
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
)

func main() {
	err := errors.New("usage: flux CONTEXT INVENTORY")
	if len(os.Args) == 3 {
		err = reconcile(context.Background(), os.Args[1], os.Args[2])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "flux: error:", err)
		os.Exit(1)
	}
}

func reconcile(ctx context.Context, kubeContext, inventory string) error {
	manager, err := connect(kubeContext)
	if err != nil {
		return err
	}
	objects, err := utils.ReadObjects(os.Stdin)
	if err := errors.Join(err, normalize.UnstructuredList(objects)); err != nil {
		return err
	}
	stale, err := replaceInventory(inventory, objects)
	if err != nil {
		return err
	}
	const namespace = "flux-system"
	name := filepath.Base(inventory)
	manager.SetOwnerLabels(objects, name, namespace)
	applying := ssa.DefaultApplyOptions()
	applying.Cleanup.Annotations = []string{corev1.LastAppliedConfigAnnotation}
	applied, err := manager.ApplyAllStaged(ctx, objects, applying)
	if err != nil {
		return err
	}
	pruning := ssa.DefaultDeleteOptions()
	pruning.Inclusions = manager.GetOwnerLabels(name, namespace)
	pruned, err := manager.DeleteAll(ctx, stale, pruning)
	if err != nil {
		return err
	}
	for _, change := range slices.Concat(applied.Entries, pruned.Entries) {
		if change.Action != ssa.UnchangedAction {
			fmt.Println(change)
		}
	}
	return nil
}

func connect(kubeContext string) (*ssa.ResourceManager, error) {
	server, err := config.GetConfigWithContext(kubeContext)
	if err != nil {
		return nil, err
	}
	server.WarningHandler = rest.NewWarningWriter(os.Stderr, rest.WarningWriterOptions{})
	c, err := client.New(server, client.Options{})
	if err != nil {
		return nil, err
	}
	owner := ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"}
	return ssa.NewResourceManager(c, polling.NewStatusPoller(c, c.RESTMapper(), polling.Options{}), owner), nil
}

// replaceInventory stores objects, and returns the earlier ones that are not among them.
func replaceInventory(file string, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	before, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	stale, err := utils.ReadObjects(bytes.NewReader(before))
	if err != nil {
		return nil, err
	}
	for _, kept := range objects {
		same := func(u *unstructured.Unstructured) bool {
			return utils.FmtUnstructured(u) == utils.FmtUnstructured(kept)
		}
		stale = slices.DeleteFunc(stale, same)
	}
	after, err := utils.ObjectsToYAML(objects)
	if err != nil {
		return nil, err
	}
	return stale, os.WriteFile(file, []byte(after), 0o600)
}
