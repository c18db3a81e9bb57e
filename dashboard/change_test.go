//go:build integration

package dashboard

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

// list is the data of a page with many rows.
type list struct {
	Items []row  `json:"items"`
	Note  string `json:"note"`
}

type row struct {
	Name string `json:"name"`
	N    int    `json:"n"`
}

// apply is what a browser does with a change (web/src/change.ts).
func apply(t *testing.T, of list, text []byte) list {
	t.Helper()
	var changes map[string]change
	if err := json.Unmarshal(text, &changes); err != nil {
		t.Fatal(err)
	}
	if c, ok := changes["note"]; ok {
		_ = json.Unmarshal(c.Is, &of.Note) // it was written by since
	}
	c := changes["items"]
	of.Items = slices.Clone(of.Items)
	rows := make([]row, len(c.Put))
	for i, text := range c.Put {
		_ = json.Unmarshal(text, &rows[i])
	}
	of.Items = slices.Replace(of.Items, c.From, c.From+c.Cut, rows...)
	for place, text := range c.At {
		i, err := strconv.Atoi(place)
		if err != nil {
			t.Fatal(err)
		}
		_ = json.Unmarshal(text, &of.Items[i])
	}
	return of
}

// TestChange: who has what was before and hears what has changed has what is; and hears little.
func TestChange(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	before := list{}
	for i := range 2000 {
		before.Items = append(before.Items, row{fmt.Sprintf("service-%d", i), i})
	}
	encode := func(l list) []byte { text, _ := json.Marshal(l); return text }
	for round := range 200 {
		now := list{slices.Clone(before.Items), fmt.Sprint(round / 3)}
		for range random.IntN(5) {
			now.Items[random.IntN(len(now.Items))].N++
		}
		switch at := random.IntN(len(now.Items)); round % 3 {
		case 1:
			now.Items = slices.Delete(now.Items, at, at+1)
		case 2:
			now.Items = slices.Insert(now.Items, at, row{"new", round})
		}
		text := partsOf(encode(now)).since(partsOf(encode(before)))
		if text == nil { // a row at the beginning and one at the end: what is between is more than half
			before = now
			continue
		}
		if got := apply(t, before, text); !reflect.DeepEqual(got, now) {
			t.Fatalf("round %d: %.300s leads elsewhere", round, text)
		}
		if round%3 == 0 && len(text) > 500 {
			t.Errorf("%d bytes tell of at most five rows", len(text))
		}
		before = now
	}
	if partsOf(encode(list{})).since(partsOf(encode(list{}))) != nil {
		t.Error("little data is not told whole")
	}
}
