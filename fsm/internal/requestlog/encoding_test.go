package requestlog

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// TestResultEncodingKeepsAllFields checks that each field of command.Result survives a round trip
// when it is the only field set. It uses reflection, so it also catches fields that are added
// later.
func TestResultEncodingKeepsAllFields(t *testing.T) {
	t.Parallel()
	set := map[string]any{
		"Job": job.ID(7), "Jobs": []job.ID{5, 9}, "Existing": true, "DedupOutcome": job.DedupCollected, "Duplicates": []command.Duplicate{{Item: 1}},
		"Replayed": true, "AffectedCount": 3, "LastLogLineSeq": int64(4), "EventPosition": uint32(2), "Err": job.ErrJobNotFound,
	}
	for f := range reflect.TypeFor[command.Result]().Fields() {
		if f.Name == "Index" || f.Name == "Dispatched" || f.Name == "Run" || f.Name == "Transitioned" {
			continue // these fields are not encoded: Index is the row's key, and a retried request does not return the others
		}
		var want command.Result
		reflect.ValueOf(&want).Elem().FieldByIndex(f.Index).Set(reflect.ValueOf(set[f.Name]))
		b, err := encodeResults(requestTime{}, []storedResult{{partCount: 1, firstPartResult: want}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeResults(0, b, func(_ requestTime, r *storedResult) {
			if !reflect.DeepEqual(r.firstPartResult, want) {
				t.Errorf("%s: a round trip changed %+v to %+v", f.Name, want, r.firstPartResult)
			}
		}); err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
	}
}

func TestResultWithoutPartsIsMalformed(t *testing.T) {
	row, err := encodeResults(requestTime{}, []storedResult{{partCount: 0}, {partCount: 1}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decodeResults(0, row, func(requestTime, *storedResult) {}); !errors.Is(err, errMalformedRequestRow) {
		t.Errorf("got the error %v, want %v", err, errMalformedRequestRow)
	}
}

func FuzzDecodeResults(f *testing.F) {
	add := func(list ...storedResult) {
		b, err := encodeResults(requestTime{1_700_000_000_000, 600_000}, list)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	add(storedResult{partCount: 1, expiresAt: 1_200_000, firstPartResult: command.Result{Job: 7}})
	add(storedResult{firstPart: 3, partCount: 500, firstPartResult: command.Result{Job: math.MaxInt64 / 2}}, storedResult{partCount: 1, firstPartResult: command.Result{Jobs: []job.ID{5, 6, 7}, AffectedCount: 3}})
	add(storedResult{partCount: 1, firstPartResult: command.Result{Jobs: []job.ID{5, 9}, Existing: true}}, storedResult{partCount: 1, firstPartResult: command.Result{Err: job.ErrJobNotFound}})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		decode := func(b []byte) (now requestTime, list []storedResult, err error) {
			now, err = decodeResults(0, b, func(_ requestTime, r *storedResult) { list = append(list, *r) })
			return now, list, err
		}
		now, list, err := decode(b)
		if err != nil || len(list) == 0 {
			return
		}
		once, err := encodeResults(now, list)
		if err != nil {
			return // the result has too many jobs to encode
		}
		_, again, err := decode(once)
		if err != nil || !reflect.DeepEqual(list, again) {
			t.Errorf("a round trip changed %+v to %+v (error: %v)", list, again, err)
		}
	})
}
