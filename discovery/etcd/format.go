package etcd

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/mesh/dataformat"
)

const formatKey = prefix + dataformat.Name

// CheckFormat fails if a newer release has marked the registry.
func (s *Store) CheckFormat(ctx context.Context) error {
	_, _, err := s.readFormat(ctx)
	return err
}

func (s *Store) readFormat(ctx context.Context) (format int, revision int64, err error) {
	response, err := get(ctx, s.client, formatKey)
	if err != nil {
		return 0, 0, explain(fmt.Errorf("read the registry's data format: %w", err))
	}
	var marker []byte
	if len(response.Kvs) > 0 {
		marker, revision = append([]byte{}, response.Kvs[0].Value...), response.Kvs[0].ModRevision
	}
	format, err = dataformat.Parse("the etcd registry (key "+formatKey+")", marker)
	return format, revision, err
}

// ClaimFormat marks the registry with this release's data format. It fails if a newer release has marked it.
func (s *Store) ClaimFormat(ctx context.Context) error { return s.RaiseFormat(ctx, dataformat.Current) }

// RaiseFormat is ClaimFormat for the given format. It never lowers the marker.
func (s *Store) RaiseFormat(ctx context.Context, format int) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		held, revision, err := s.readFormat(ctx)
		if err != nil || held >= format {
			return err
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(formatKey), "=", revision)
		written, err := s.commit(ctx, []clientv3.Cmp{unchanged}, []clientv3.Op{clientv3.OpPut(formatKey, string(dataformat.MarkerOf(format)))}, nil)
		if err != nil {
			return explain(fmt.Errorf("write the registry's data format: %w", err))
		}
		if written.Succeeded {
			return nil
		}
	}
}
