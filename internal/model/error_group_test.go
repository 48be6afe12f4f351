package model

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestErrorPattern(t *testing.T) {
	tests := []struct{ name, message, want string }{
		{"only words", "connection refused", "connection refused"},
		{"numbers", "attempt 3 of 12 took 1.5s", "attempt # of # took #.#s"},
		{"an address", "dial tcp 10.0.0.7:5432: connect: connection refused", "dial tcp #.#.#.#:#: connect: connection refused"},
		{"a name with a number", "node-17 is gone, and so is job_18", "node-# is gone, and so is job_#"},
		{"a UUID", "no order 550e8400-e29b-41d4-a716-446655440000", "no order #"},
		{"a hexadecimal ID", "trace ab12cd is unknown", "trace # is unknown"},
		{"an alphanumeric ID", "user 01HZX3K5V9 is blocked", "user # is blocked"},
		{"quoted strings", `no such file "a b.txt", nor 'x', nor ` + "`y`", `no such file "#", nor '#', nor ` + "`#`"},
		{"an apostrophe is not a quote", "can't open 'a'", "can't open '#'"},
		{"an unterminated quote", `say "hello`, `say "hello`},
		{"the first line only", "panic: boom\ngoroutine 7 [running]", "panic: boom"},
		{"non-ASCII letters and digits", "größer als ٣", "größer als #"},
		{"an email address", "mailbox <ann.o'neil+x@mail.example.com> is full, as is bo@b.io.", "mailbox <#> is full, as is #."},
		{"a quoted email address", "no user 'ann@example.com' here", "no user '#' here"},
		{"a package version is not an email address", "cannot find react@latest", "cannot find react@latest"},
		{"IPv6 addresses", "dial [2001:db8::ff]:443 from fe80::a or ::1: refused", "dial [#]:# from # or #: refused"},
		{"a C++ name is not an address", "std::bad_alloc in Db::add", "std::bad_alloc in Db::add"},
		{"a date", "expired on Tue, 29 Dec 2026 and Mon Jan  2", "expired on #, # # # and # # #"},
		{"identifiers are not IDs", "NullPointerException in get_userProfileById: ERR_CONNECTION_REFUSED", "NullPointerException in get_userProfileById: ERR_CONNECTION_REFUSED"},
		{"HTTP statuses", "order 404: HTTP 503, HTTP/1.1 401, status_code=429", "order #: HTTP 503, HTTP/#.# 401, status_code=429"},
		{"a reason phrase", "GET /users/500: 404 Not Found", "GET /users/#: 404 Not Found"},
		{"exit codes", "exit status 2; process 12 exited with code 137", "exit status 2; process # exited with code 137"},
		{"other numbers are not statuses", "status 12345, HTTP 900, user 404 not found", "status #, HTTP #, user # not found"},
		{"a heading", "Deploy failed:\r\n  disk full\nat main", "Deploy failed: disk full"},
		{"temporary files", "copy /tmp/tmpg731723n.csv /tmp/tmpab_cdxyz /tmp/tmp.aBcdefghiZ /tmpfs", "copy /tmp/tmp#.csv /tmp/tmp# /tmp/tmp# /tmpfs"},
		{"nothing", "", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := NormalizeErrorMessage(tt.message); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
	t.Run("a long message is truncated", func(t *testing.T) {
		if got := NormalizeErrorMessage(strings.Repeat("ä", 1000)); len(got) > maxErrorPatternBytes || len(got) < maxErrorPatternBytes-4 || !utf8.ValidString(got) {
			t.Errorf("got %d bytes, want valid UTF-8 truncated to about maxErrorPatternBytes", len(got))
		}
	})
}

// TestRandomValuesShareAPattern covers the IDs that happen to have no digits, or only digits.
func TestRandomValuesShareAPattern(t *testing.T) {
	var rnd *rand.Rand
	random := func(alphabet string, n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = alphabet[rnd.IntN(len(alphabet))]
		}
		return string(b)
	}
	hex := func(n int) string { return random("0123456789abcdef", n) }
	const upper = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	date := func(layout string) func() string {
		return func() string {
			return time.Unix(rnd.Int64N(2e9), rnd.Int64N(2)*1e6).In(time.FixedZone("UTC", (rnd.IntN(3)-1)*3600)).Format(layout)
		}
	}
	for name, generate := range map[string]func() string{
		"UUID":         func() string { return hex(8) + "-" + hex(4) + "-" + hex(4) + "-" + hex(4) + "-" + hex(12) },
		"ULID":         func() string { return "01" + random(upper, 24) },
		"commit":       func() string { return hex(7) },
		"prefixed hex": func() string { return "req-" + hex(8) },
		"pointer":      func() string { return "0x" + hex(4) },
		"customer":     func() string { return "cus_" + random(upper+"abcdefghijklmnopqrstuvwxyz", 14) },
		"IPv6":         func() string { return "2001:" + hex(4) + "::" + hex(3) },
		"RFC 3339":     date(time.RFC3339Nano),
		"RFC 1123":     date(time.RFC1123),
		"ctime":        date(time.ANSIC),
	} {
		rnd = rand.New(rand.NewPCG(1, 2)) // for each case, so that the map's order does not change its values
		counts, largest := map[string]int{}, 0
		for range 1000 {
			pattern := NormalizeErrorMessage("rejected " + generate() + ": try again")
			counts[pattern]++
			largest = max(largest, counts[pattern])
		}
		if largest < 995 {
			t.Errorf("%s: only %d of 1000 messages share a pattern: %v", name, largest, counts)
		}
	}
}

func FuzzErrorPattern(f *testing.F) {
	f.Add("can't open 'a' 17 times")
	f.Add("\"\xff'`")
	f.Fuzz(func(t *testing.T, message string) {
		got := NormalizeErrorMessage(message)
		if len(got) > maxErrorPatternBytes || !utf8.ValidString(got) {
			t.Errorf("NormalizeErrorMessage(%q) = %q, which is too long or not valid UTF-8", message, got)
		}
	})
}

func TestErrorGroupOf(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range [][3]string{{"a", "b", "c"}, {"ab", "", "c"}, {"a", "bc", ""}, {"a", "b", ""}} {
		id := ErrorGroupOf(x[0], x[1], x[2])
		if seen[id] || len(id) != 12 {
			t.Errorf("%q has group ID %s, want a unique ID of 12 characters", x, id)
		}
		seen[id] = true
	}
}
