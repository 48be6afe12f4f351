package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// TestFilesAsPeopleSaveThem gives each command the same text in several encodings. FILE stands for the file, and
// a command without it reads standard input.
func TestFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	const token = "abcdefghijklmnopqrstuvwxyz012345\n"
	for command, text := range map[string]string{
		"job submit echo --payload @FILE": `{"a":1}` + "\n",
		"workflow run w --input @FILE":    `{"a":1}` + "\n",
		"agent send a1 @FILE":             `{"a":1}` + "\n",
		"twin set a1 -":                   `{"a":1}` + "\n",
		"batch create FILE":               `{"type":"echo"}` + "\n",
		"job import":                      `{"id":1,"type":"echo","state":"pending","created_at":"2027-01-05T08:00:00Z"}` + "\n",
		"secret set S --file FILE":        token,
		"--token-file FILE queue ls":      token,
		"apply -f FILE":                   "kind: type\nname: t\n",
		"workflow validate FILE":          "workflow: w\nsteps: [{log: hello}]\n",
		"import crontab FILE --host h --user u --timezone UTC --dialect debian": "@daily true\n",
	} {
		t.Run(command, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "f")
			run := func(content []byte) (result []string, errs string) {
				failOnError(t, os.WriteFile(path, content, 0o600))
				f := newFixture(t)
				f.stdin = bytes.NewReader(content)
				_, out, errs := f.runCLI(strings.Fields(strings.ReplaceAll(command, "FILE", path))...)
				return append(f.requests(), out), errs
			}

			want, errs := run([]byte(text))
			if len(want) == 1 && want[0] == "" {
				t.Fatalf("the clean file had no effect: %s", errs)
			}
			utf16 := []byte("\xff\xfe")
			for _, c := range []byte(text) {
				utf16 = append(utf16, c, 0)
			}
			for name, content := range map[string][]byte{"a UTF-8 mark": []byte("\xef\xbb\xbf" + text), "UTF-16": utf16} {
				if got, errs := run(content); !slices.Equal(got, want) {
					t.Errorf("with %s: got %q (%s), want %q", name, got, errs, want)
				}
			}
			if got, errs := run([]byte(strings.ReplaceAll(text, "\n", "\r\n"))); len(got) != len(want) {
				t.Errorf("with CRLF: got %q (%s), want %q", got, errs, want)
			}
			if _, errs := run([]byte("\xfc" + text)); !strings.Contains(errs, "UTF-8") {
				t.Errorf("with Latin-1: got %q, want an error that names the encoding", errs)
			}
			if got, errs := run(bytes.Repeat([]byte("x"), 5*textfile.MaxBytes)); len(got) > 1 || errs == "" {
				t.Errorf("with a large file: got %d requests and the error %.200q", len(got)-1, errs)
			}
		})
	}
}
