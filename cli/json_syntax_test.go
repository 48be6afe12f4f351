package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestSyntaxErrorInJSONFileHasPositionAndCause(t *testing.T) {
	t.Parallel()
	cases, _ := textFileCases(t)
	want := regexp.MustCompile(`line 2\b.*column 8: invalid character '"' after object key:value pair`)
	for _, c := range cases {
		if !strings.HasPrefix(c.text, "{") {
			continue
		}

		path := filepath.Join(t.TempDir(), "sample.json")
		failOnError(t, os.WriteFile(path, []byte("\n"+`{"ü":1 "b":2}`), 0o600))
		if _, errs := c.run(t, path); !want.MatchString(errs) {
			t.Errorf("%s: got %q", c.command, errs)
		}
	}
}

func TestSyntaxErrorInLaterJobHasPositionInFile(t *testing.T) {
	t.Parallel()
	const listed = `{"id":1,"type":"echo","state":"pending","created_at":"2027-01-05 08:00:00Z"}` + "\n"
	for broken, want := range map[string]string{`{"id":2,}`: "line 3, column 9", `{"id":`: "line 3, column 6: unexpected end"} {
		_, err := readListedJobs(strings.NewReader(listed+listed+broken), "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", broken, err, want)
		}
	}
}
