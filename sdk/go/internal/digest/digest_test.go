package digest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func digestOf(t *testing.T, payloads string) string {
	t.Helper()
	var b Builder
	for i, payload := range strings.Fields(payloads) {
		if err := b.AddPayload(i, job.JSON(payload)); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

func TestDifference(t *testing.T) {
	var manyFields strings.Builder
	for i := range 100 {
		fmt.Fprintf(&manyFields, `"%0*d":1,`, maxNameBytes, i)
	}
	for _, tc := range []struct{ a, b, want string }{
		{`{"a":1,"b":{"x":1,"y":2}}`, `{"b":{"y":2,"x":1},"a":1}`, ""},
		{`{"a":[{"x":1}]}`, `{"a":[{"x":1,"new":0}],"b":{"at":"0001-01-01T00:00:00Z"},"c":null}`, ""},
		{`{"a":1,"@b,=":0}`, `{"a":1,"@b,=":2}`, `the field "@b,="`},
		{`{"id":9007199254740992}`, `{"id":9007199254740993}`, `the field "id"`},
		{`{"a":1} {"a":0}`, `{"a":0} {"a":1}`, `the field "a"`},
		{`[0,1]`, `[1,0]`, "the payload"},
		{"{" + manyFields.String() + `"z":1}`, "{" + manyFields.String() + `"z":2}`, "the fields"},
	} {
		a, b := digestOf(t, tc.a), digestOf(t, tc.b)
		got := ""
		if a != b {
			got = Difference(a, b)
		}
		if got != tc.want || len(a) > wire.MaxDigestBytes {
			t.Errorf("%s and %s differ in %q, want %q; the digest is %s", tc.a, tc.b, got, tc.want, a)
		}
	}
}
