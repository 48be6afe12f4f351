package featuretest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Every valid resource name can be used in a URL. Names that cannot appear in a URL are rejected as
// invalid.
func TestValidNamesAreRoutable(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for name, good := range map[string]bool{
			"plain": true, "a.b": true, "...": true, ".hidden": true, "team/app": true, "a/b/c": true, "x@y:z": true, "-": true,
			"preview": true, "a..b": true, strings.Repeat("n", job.MaxNameBytes): true,
			"": false, ".": false, "..": false, "a/..": false, "./a": false, "a/./b": false, "/": false, "/a": false, "a/": false, "a//b": false,
			"a b": false, "a%2Fb": false, "ä": false, "a\x00": false, strings.Repeat("n", job.MaxNameBytes+1): false,
		} {
			t.Log(name)
			if detail := job.ValidateName(name); (detail == "") != good {
				t.Fatalf("ValidateName(%q) unexpectedly returned %q", name, detail)
			}
			if !good {
				text, _ := json.Marshal(name)
				a.post("/v1/jobs", `{"type":`+string(text)+`}`).wantStatus(http.StatusBadRequest)
				continue
			}
			path := url.PathEscape(name)
			a.put("/v1/schedules/"+path, `{"expressions":"@daily","template":{"type":"echo"}}`).wantStatus(http.StatusCreated)
			if s := a.get("/v1/schedules/" + path).wantStatus(http.StatusOK).schedule(); s.Name != name {
				t.Errorf("the schedule has the wrong name, %q", s.Name)
			}
			var q api.Queue
			a.post("/v1/queues/"+path+"/pause", "").wantStatus(http.StatusOK)
			if a.get("/v1/queues/" + path).wantStatus(http.StatusOK).decode(&q); q.Name != name {
				t.Errorf("the queue has the wrong name, %q", q.Name)
			}
		}
	})
}
