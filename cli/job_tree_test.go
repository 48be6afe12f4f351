package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestJobShowDrawsTree(t *testing.T) {
	f := newFixture(t)
	span := func(from, to int) string {
		return fmt.Sprintf(`"started_at":"2026-01-31T08:00:%02dZ","finished_at":"2026-01-31T08:00:%02dZ"`, from, to)
	}
	f.stubResponse("GET /v1/jobs/7", 200, `{"id":7,"type":"film","state":"failed","steps":{"more":3},"parent":{"job":5,"step":"all","index":2,"root":1}}`)
	f.stubResponse("GET /v1/jobs/7/tree", 200, `{"id":7,"omitted":3,`+span(0, 20)+`,"nodes":[
		{"kind":"map","name":"encode","state":"failed","omitted":99,`+span(5, 20)+`,"nodes":[
			{"kind":"job","name":"part","id":9,"state":"failed","detail":"bad\nframe","omitted":1,`+span(5, 14)+`,"periods":[{`+span(10, 14)+`}]}]}]}`)
	_, out, _ := f.runCLI("job", "show", "7")
	for _, want := range []string{"job 5, step all[2] (root: job 1)", `
STEP                  STATE   TIMELINE              TIME  DETAIL
encode (map)          failed  ·····───────────────  15s   -
│ job 9 part +1 step  failed  ·····─────█████·····  9s    bad frame
│ … 99 more
… 3 other steps
`} {
		if !strings.Contains(out, want) {
			t.Errorf("got:\n%s\nwant it to contain:\n%s", out, want)
		}
	}
	f.stubResponse("POST /v1/dead-letters/retry", 200, `{}`)
	if _, _, errs := f.runCLI("dead", "retry", "7"); !strings.Contains(errs, "`orrery job explain 7`") {
		t.Errorf("the error does not point at the explanation: %s", errs)
	}
}
