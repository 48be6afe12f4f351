package errorline

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// readStream returns the recorded output of a real program. An empty stream has no file.
func readStream(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return string(b)
}

func TestFindsTheErrorOfRealPrograms(t *testing.T) {
	for name, want := range map[string]string{
		"bash":             "a.sh: line 3: backupdb: command not found",
		"curl":             "curl: (7) Failed to connect",
		"curl-noise":       "the feed is empty",
		"git":              "fatal: not a git repository",
		"go":               "panic: runtime error: invalid memory address",
		"java":             `Exception in thread "main" java.lang.IllegalStateException: bad port`,
		"make":             "cp: cannot stat 'a'",
		"node":             "TypeError: Cannot read properties of undefined",
		"node-cause":       "Error: sync failed",
		"node-module":      "Error: Cannot find module 'left-pad'",
		"node-string":      "no token",
		"perl":             "no config: No such file",
		"perl-module":      "Can't locate Nope.pm",
		"pg_dump":          "pg_dump: error: connection to server",
		"php":              "PHP Fatal error:  Uncaught RuntimeException: queue is locked",
		"php-stdout":       "Fatal error: Uncaught RuntimeException: queue is locked",
		"python":           "json.decoder.JSONDecodeError: Expecting value",
		"python-chained":   "RuntimeError: cannot transcode clip 7",
		"python-group":     "| OSError: disk full",
		"python-handled":   "error: the database is locked",
		"python-multiline": "DoesNotExist: no such customer",
		"python-stdout":    "json.decoder.JSONDecodeError: Expecting value",
		"python-syntax":    "SyntaxError: '(' was never closed",
		"python-warning":   "no invoices for March",
		"rsync":            `rsync: [sender] change_dir "/srv/missing" failed`,
		"ruby":             "a.rb:1:in `read': No such file or directory",
		"ruby-cause":       "a.rb:5:in `rescue in <main>': cannot transcode",
		"tar":              "tar: /srv/missing: Cannot stat",
	} {
		stdout, stderr := readStream(t, name+".out"), readStream(t, name+".err")
		if got := Find(stdout, stderr).Error; !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
		if got := Find("starting\n"+stdout+stderr, "").Error; !strings.HasPrefix(got, want) {
			t.Errorf("%s with 2>&1: got %q, want %q", name, got, want)
		}
	}
}

func TestChoosesAmongLines(t *testing.T) {
	for _, tt := range []struct{ stdout, stderr, want string }{
		{"", "warning: low memory", ""},
		{"", "{\n  \"error\": \"no quota\"\n}", `"error": "no quota"`},
		{"{\n  \"error\": {\n    \"code\": 403,\n    \"message\": \"no quota\"\n  }\n}", "", `"message": "no quota"`},
		{"ERROR: disk full\nbye", "connecting", "ERROR: disk full"},
		{"ERROR: row skipped", "cp: cannot stat 'a'", "cp: cannot stat 'a'"},
		{"0 errors\nlogs/error.log", "the lock is held", "the lock is held"},
		{"", "KeyError: 'codec'\nERROR: backup failed", "KeyError: 'codec'"},
		{"", "ERROR: retrying\n" + strings.Repeat("working\n", maxCandidates) + "gave up", "gave up"},
		{"", "\x1b[31mError:\x1b[0m\r\n  no quota\r\n", "Error: no quota"},
		{"", "git@host: Permission denied (publickey).\nfatal: Could not read from remote repository.", "git@host: Permission denied (publickey)."},
		{"", "start of a secret\rits end", "…its end"},
	} {
		if got := Find(tt.stdout, tt.stderr).Error; got != tt.want {
			t.Errorf("%q and %q: got %q, want %q", tt.stdout, tt.stderr, got, tt.want)
		}
	}
}

func TestContextKeepsCausesWithoutFrames(t *testing.T) {
	if got := Find("", readStream(t, "python-chained.err")).Context; !slices.Equal(got, []string{"KeyError: 'codec'"}) {
		t.Errorf("got %q", got)
	}
}

func FuzzFind(f *testing.F) {
	f.Add(strings.Repeat("ä", maxErrorBytes), "+ true\n")
	f.Fuzz(func(t *testing.T, stdout, stderr string) {
		r := Find(strings.ToValidUTF8(stdout, ""), strings.ToValidUTF8(stderr, ""))
		if len(r.Error) > maxErrorBytes || !utf8.ValidString(r.Error) || strings.Contains(r.Error, "\n") || len(r.Context) > maxContextLines {
			t.Errorf("got %+v", r)
		}
	})
}
