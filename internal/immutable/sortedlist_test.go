package immutable_test

import (
	"cmp"
	"slices"
	"testing"

	"isthmus.dev/isthmus/internal/immutable"
)

func TestReplaceMergesIntoACopy(t *testing.T) {
	list, odd := []int{1, 2, 4, 5, 8}, func(n int) bool { return n%2 == 1 }
	if got, want := immutable.ReplaceSorted(list, odd, []int{9, 3, 0}, cmp.Compare), []int{0, 2, 3, 4, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if !slices.Equal(list, []int{1, 2, 4, 5, 8}) {
		t.Errorf("the original became %v", list)
	}
	if got := immutable.ReplaceSorted([]int{1}, odd, nil, cmp.Compare); got != nil {
		t.Errorf("an empty result is %#v, want nil", got)
	}
}
