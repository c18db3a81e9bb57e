package install

import (
	"context"
	"encoding/json"
	"fmt"

	"isthmus.dev/isthmus/cli/command"
)

// liveObject has the fields that commands read from the installed objects.
type liveObject struct {
	Metadata struct {
		Name          string
		Labels        map[string]string
		ManagedFields []struct {
			Manager, Operation string
			FieldsV1           struct {
				Metadata struct {
					Annotations map[string]any `json:"f:annotations"`
				} `json:"f:metadata"`
				Spec map[string]any `json:"f:spec"`
			}
		}
	}
	Spec struct {
		Template struct {
			Spec struct {
				Containers []struct{ Name, Image string }
			}
		}
	}
}

// readObject returns the zero value for an object that does not exist.
func readObject(ctx context.Context, platform command.Platform, apiVersion, kind, namespace, name string) (liveObject, error) {
	var out liveObject
	object, err := platform.Object(ctx, apiVersion, kind, namespace, name)
	if err != nil {
		return out, err
	}
	text, err := json.Marshal(object)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		return out, fmt.Errorf("read %s %s: %w", kind, name, err)
	}
	return out, nil
}
