package adminrpc

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh/clientname"
)

// ParseTapFilter returns the filter for the values of the flags of `isthmus tap` that have these names.
func ParseTapFilter(from, to, path, method, status, duration string) (*tappb.Filter, error) {
	least, most, err := statuses(status)
	long, invalid := time.ParseDuration(cmp.Or(duration, "0"))
	if invalid != nil || long < 0 {
		err = fmt.Errorf("--min %q is not a duration such as 500ms", duration)
	}
	return &tappb.Filter{
		From: ParseTapSubject(from, ""), To: ParseTapSubject(to, ""), Path: path, Method: method,
		LeastStatus: least, MostStatus: most, LeastMicroseconds: uint64(long.Microseconds()),
	}, err
}

// ParseTapSubject reads a name, see [clientname.Parse]. namespace applies if it has none. An address or a whole host is a name.
func ParseTapSubject(text, namespace string) *tappb.Subject {
	if text == "" {
		return nil
	}
	client, _ := clientname.Parse(text, namespace) // what is no name matches no request
	if len(client.Names) == 0 {
		return &tappb.Subject{Name: text, Namespace: namespace}
	}
	name := client.Likely()
	return &tappb.Subject{Name: name.Name, Namespace: name.Namespace, Cluster: string(client.Cluster)}
}

// statuses reads 404, 5xx or >=400; most 0 is no bound.
func statuses(text string) (least, most uint32, err error) {
	if text == "" {
		return 0, 0, nil
	}
	number := func(s string) uint32 {
		n, fail := strconv.ParseUint(s, 10, 16)
		if fail != nil || n < 100 || n > 599 {
			err = fmt.Errorf("--status %q is not a status such as 404, 5xx or '>=400'", text)
		}
		return uint32(n)
	}
	if class, ok := strings.CutSuffix(strings.ToLower(text), "xx"); ok {
		least = number(class + "00")
		return least, least + 99, err
	}
	if s, ok := strings.CutPrefix(text, ">="); ok {
		return number(s), 0, err
	}
	least = number(text)
	return least, least, err
}
