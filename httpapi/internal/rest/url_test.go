package rest

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/orrery-io/orrery/internal/fact"
)

func TestURLCannotHoldAFact(t *testing.T) {
	t.Parallel()
	for text, valid := range map[string]bool{"ýþÿ": true, fact.JobPaused.Text(7): false} {
		if _, err := ParseQuery("from="+url.QueryEscape(text), []string{"from"}); (err == nil) != valid {
			t.Errorf("%q in the query: got error %v, want valid=%v", text, err, valid)
		}
		x := &Exchange{Route: new(Route), Request: &http.Request{URL: &url.URL{Path: "/v1/identities/" + text}}}
		if err := x.ParsePath(); (err == nil) != valid {
			t.Errorf("%q in the path: got error %v, want valid=%v", text, err, valid)
		}
	}
}
