package limits

import (
	"errors"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/health"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestStatus(t *testing.T) {
	yearly := func(l *Limit, left time.Duration) Reading { return l.Until("", now.Add(left-365*day), now.Add(left)) }
	for name, test := range map[string]struct {
		reading Reading
		want    health.Status
	}{
		"before the margin":       {yearly(EtcdClientCertificate, 31*day), health.OK},
		"within the margin":       {yearly(EtcdClientCertificate, 29*day), health.Warn},
		"expired":                 {yearly(EtcdClientCertificate, -time.Second), health.Fail},
		"expired, not fatal":      {yearly(GatewayCA, -time.Second), health.Warn},
		"unknown start":           {GatewayCertificate.Until("", time.Time{}, now.Add(6*day)), health.Warn},
		"short-lived and fresh":   {LinkRoot.Until("", now.Add(-12*time.Hour), now.Add(12*time.Hour)), health.OK},
		"short-lived and overdue": {LinkRoot.Until("", now.Add(-21*time.Hour), now.Add(3*time.Hour)), health.Warn},
		"below the share":         {Members.Count("", 899), health.OK},
		"at the share":            {Members.Count("", 900), health.Warn},
		"an empty pool":           {EdgePorts.Of("", 0, 0), health.OK},
		"beyond the quota":        {ExternalEtcd.Of("", 196, 100), health.Fail},
		"a large disk":            {Disk.Of("", 950<<30, 1000<<30), health.OK},
		"a small disk":            {Disk.Of("", 950<<20, 1000<<20), health.Warn},
		"available":               {Reading{Limit: RootKeyStore}, health.OK},
		"unavailable":             {Reading{Limit: RootKeyStore, Err: errors.New("sealed")}, health.Warn},
	} {
		if got := test.reading.Status(now); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestEveryLimitGivesOneWarning(t *testing.T) {
	for _, l := range All {
		reading := Reading{Limit: l, Object: "it", End: now.Add(-time.Second), Used: 1, Size: 1, Err: errors.New("stopped")}
		for _, existing := range [][]health.Check{nil, {{ID: l.CheckID(), Status: health.OK}}, {{ID: l.CheckID(), Status: health.Warn}}} {
			got := Merge(existing, []Reading{reading}, now)
			if len(got) != 1 || got[0].ID != l.CheckID() || got[0].Status == health.OK {
				t.Fatalf("%s with %v: got %v", l.ID, existing, got)
			}
			reported := l.Worded && len(existing) > 0 && existing[0].Status != health.OK
			if strings.Contains(got[0].Message, l.What) == reported {
				t.Errorf("%s with %v: got the message %q", l.ID, existing, got[0].Message)
			}
		}
	}
}

func TestExpiredCertificateReplacesItsConsequence(t *testing.T) {
	down := []health.Check{{ID: "disk", Status: health.Warn, Message: "a member is down"}}
	for left, want := range map[time.Duration]int{day: 2, -day: 1} {
		got := Merge(down, []Reading{EtcdServerCertificate.Until("", time.Time{}, now.Add(left))}, now)
		if len(got) != want || got[want-1].ID != etcdCheck {
			t.Errorf("%s before the expiry: got %v", left, got)
		}
	}
}

// A limit that is not in All, or that no part measures, would never warn. The constants are those that the list repeats.
func TestListMatchesTheCode(t *testing.T) {
	tree := os.DirFS("../..")
	read := func(path string) string {
		text, err := fs.ReadFile(tree, path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var code strings.Builder
	for _, top := range []string{"controlplane", "discovery", "federation", "trust"} {
		if err := fs.WalkDir(tree, top, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				code.WriteString(read(path))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	declared := regexp.MustCompile(`(\w+) += &Limit{\s*ID: "([a-z-]+)"`).FindAllStringSubmatch(read("mesh/limits/list.go"), -1)
	if len(declared) != len(All) {
		t.Errorf("%d limits are declared, and %d listed", len(declared), len(All))
	}
	for _, d := range declared {
		if !slices.ContainsFunc(All, func(l *Limit) bool { return l.ID == d[2] && l.What != "" && l.Fix != "" }) {
			t.Errorf("%s is not in All, or lacks a text", d[1])
		}
		if !regexp.MustCompile(`limits\.` + d[1] + `(\.(Of|Count|Until|Chain|Bundle)\(|[,)])`).MatchString(code.String()) {
			t.Errorf("nothing measures %s", d[1])
		}
	}
	for _, c := range []struct {
		limit      *Limit
		path, name string
	}{
		{StateSecret, "discovery/kube/secret.go", "maxKept"}, {StoredSecrets, "trust/credential/store.go", "maxKept"},
		{Credentials, "trust/observer/observer.go", "maxCredentials"}, {SharedSlots, "mesh/catalogue.go", "MaxSlotParts"},
		{Exports, "federation/catalog/bounds.go", "MaxServices"}, {Links, "federation/document/link.go", "maxLinks"},
		{Members, "federation/document/document.go", "MaxMembers"}, {ReservedNames, "federation/document/document.go", "maxBurnt"},
		{DocumentSize, "federation/document/document.go", "MaxBytes"},
	} {
		value := regexp.MustCompile(`\b` + c.name + ` += ([0-9_< ]+)`).FindStringSubmatch(read(c.path))
		if value == nil {
			t.Fatalf("%s has no constant %s", c.path, c.name)
		}
		got, err := types.Eval(token.NewFileSet(), nil, token.NoPos, value[1])
		if err != nil || got.Value.String() != strconv.FormatInt(c.limit.Size, 10) {
			t.Errorf("%s has the size %d, but %s in %s is %s (%v)", c.limit.ID, c.limit.Size, c.name, c.path, value[1], err)
		}
	}
}
