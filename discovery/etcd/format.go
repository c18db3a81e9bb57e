package etcd

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/internal/dataformat"
)

const formatKey = prefix + dataformat.Name

// ClaimFormat marks the registry with this release's data format. It fails if a newer release has marked it.
func (s *Store) ClaimFormat(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		response, err := s.client.Get(ctx, formatKey)
		if err != nil {
			return explain(fmt.Errorf("read the registry's data format: %w", err))
		}
		var marker []byte
		var revision int64
		if len(response.Kvs) > 0 {
			marker, revision = append([]byte{}, response.Kvs[0].Value...), response.Kvs[0].ModRevision
		}
		if outdated, err := dataformat.Check("the etcd registry (key "+formatKey+")", marker); err != nil || !outdated {
			return err
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(formatKey), "=", revision)
		written, err := s.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(formatKey, string(dataformat.Marker()))).Commit()
		if err != nil {
			return explain(fmt.Errorf("write the registry's data format: %w", err))
		}
		if written.Succeeded {
			return nil
		}
	}
}
