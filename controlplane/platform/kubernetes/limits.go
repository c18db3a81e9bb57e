package kubernetes

import (
	"context"
	"io/fs"
	"os"

	"isthmus.dev/isthmus/mesh/limits"
)

// Limits implements platform.Cluster.
func (c *cluster) Limits(context.Context) []limits.Reading {
	readings := append(c.imports.Limits(), largestFile(c.dir))
	if renewal := c.renewal.Load(); renewal != nil {
		readings = append(readings, limits.WebhookCertificate.Chain("", renewal.Shown.Load().Leaf))
	}
	return readings
}

// largestFile measures the working copy of the state Secrets.
func largestFile(dir string) limits.Reading {
	largest := limits.StateSecret.Count("", 0)
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error { // the function returns no error
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Size() > largest.Used {
			largest.Object, largest.Used = path, info.Size()
		}
		return nil
	})
	return largest
}
