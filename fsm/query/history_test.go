package query

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestHistoryTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := new(Reader) // has no free slot
		if _, err := rd.History(t.Context(), &HistoryQuery{}); !errors.Is(err, errHistoryTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
