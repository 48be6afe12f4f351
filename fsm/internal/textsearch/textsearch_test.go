package textsearch

import (
	"hash/crc32"
	"math/rand/v2"
	"reflect"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// mayMatch returns the results of both tests, and fails if either rules out a match.
func mayMatch(t *testing.T, j *model.Job, text string) (inDoc, inFilter bool) {
	t.Helper()
	doc, err := j.MarshalMsg(nil)
	if err != nil {
		t.Fatal(err)
	}
	var b FilterBuilder
	b.Add(j)
	p := NewPattern(text)
	inDoc = p.MayMatchDoc(doc)
	inFilter = b.Build(300).MayMatch(p)
	if f := (model.JobFilter{Text: text}); f.Matches(wording.Job(j)) && (!inDoc || !inFilter) {
		t.Fatalf("%q is in %q, but the document's result is %t and the filter's is %t", text, doc, inDoc, inFilter)
	}
	return inDoc, inFilter
}

func jobWithPayload(s string) *model.Job { return &model.Job{Spec: &model.Spec{Payload: job.JSON(s)}} }

func TestStoredCaseMappingNeverChanges(t *testing.T) {
	var lower []byte
	for r := range unicode.MaxRune + 1 {
		lower = utf8.AppendRune(lower, toLower(r))
	}
	const unicode15 = 0x270c0a49 // the checksum of bytes.ToLower's result in Go 1.26
	if got := crc32.ChecksumIEEE(lower); got != unicode15 {
		t.Errorf("the mapping has the checksum %#x, so stored filters would fail their checks", got)
	}
}

func TestRulesOutOtherText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"printers", "Müller", "東京都"} {
		if inDoc, inFilter := mayMatch(t, jobWithPayload("a printer ON fire"), text); inDoc || inFilter {
			t.Errorf("%q: got %t for the document and %t for the filter, want neither", text, inDoc, inFilter)
		}
	}
}

func TestKeepsMatchesInAnyCase(t *testing.T) {
	t.Parallel()
	for r := range unicode.MaxRune {
		if lower := unicode.ToLower(r); lower != r {
			mayMatch(t, jobWithPayload("ab"+string(r)+"CD"), "AB"+string(lower)+"cd")
		}
	}
	parts := []string{"a", "B", "i", "K", "@", " ", "7", "Ü", "東", "\u0130", "\xff"}
	rng := rand.New(rand.NewPCG(1, 1))
	random := func() string {
		var b []byte
		for range rng.IntN(9) {
			b = append(b, parts[rng.IntN(len(parts))]...)
		}
		return string(b)
	}
	for range 5000 {
		text := random()
		mayMatch(t, jobWithPayload(random()+text+random()), text)
	}
}

func TestKeepsMatchesInAnyField(t *testing.T) {
	t.Parallel()
	const text = "Newer Tick"
	j := &model.Job{Spec: &model.Spec{}, Error: &job.Failure{}}
	values := []any{text, fact.TickReplaced.Text(), []string{text}, []job.Label{{Key: text}}, []job.Label{{Value: text}}}
	for _, row := range []any{j, j.Spec, &j.HandlerResult, j.Error} {
		for _, f := range reflect.ValueOf(row).Elem().Fields() {
			for _, value := range values {
				if v := reflect.ValueOf(value); f.CanSet() && v.CanConvert(f.Type()) {
					f.Set(v.Convert(f.Type()))
					mayMatch(t, j, text)
					f.SetZero()
				}
			}
		}
	}
}
