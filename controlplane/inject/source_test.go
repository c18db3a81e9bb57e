package inject

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestPreserveSourceAnnotation(t *testing.T) {
	for _, test := range []struct {
		value          string
		flag, rejected bool
	}{{"true", true, false}, {"false", false, false}, {"yes", false, true}} {
		pod := read(t, fmt.Appendf(nil, "metadata: {annotations: {%s: %q}}\n%s", mesh.PreserveSourceAnnotation, test.value, plain))
		changes, err := Pod(pod, Config{})
		if flag := strings.Contains(fmt.Sprint(changes), mesh.PreserveSourceFlag); flag != test.flag || (err != nil) != test.rejected {
			t.Errorf("%+v: the init container has the flag: %v, error: %v", test, flag, err)
		}
	}
}
