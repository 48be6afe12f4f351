package query

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestHistoryTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := &Reader{historyLimiter: newHistoryLimiter()}
		release, err := rd.historyLimiter.acquire(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		if _, err := rd.History(t.Context(), &HistoryQuery{}); !errors.Is(err, errHistoryTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
