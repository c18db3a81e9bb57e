package etcd

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/internal/dataformat"
)

const formatKey = prefix + dataformat.Name

// CheckFormat fails if a newer release has marked the registry.
func (s *Store) CheckFormat(ctx context.Context) error {
	_, _, err := s.readFormat(ctx)
	return err
}

func (s *Store) readFormat(ctx context.Context) (outdated bool, revision int64, err error) {
	response, err := get(ctx, s.client, formatKey)
	if err != nil {
		return false, 0, explain(fmt.Errorf("read the registry's data format: %w", err))
	}
	var marker []byte
	if len(response.Kvs) > 0 {
		marker, revision = append([]byte{}, response.Kvs[0].Value...), response.Kvs[0].ModRevision
	}
	outdated, err = dataformat.Check("the etcd registry (key "+formatKey+")", marker)
	return outdated, revision, err
}

// ClaimFormat marks the registry with this release's data format. It fails if a newer release has marked it.
func (s *Store) ClaimFormat(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		outdated, revision, err := s.readFormat(ctx)
		if err != nil || !outdated {
			return err
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(formatKey), "=", revision)
		written, err := s.commit(ctx, []clientv3.Cmp{unchanged}, []clientv3.Op{clientv3.OpPut(formatKey, string(dataformat.Marker()))}, nil)
		if err != nil {
			return explain(fmt.Errorf("write the registry's data format: %w", err))
		}
		if written.Succeeded {
			return nil
		}
	}
}
