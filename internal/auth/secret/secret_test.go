package secret

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestKeyring(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if _, err := Load(path, false); err == nil {
		t.Fatal("loaded a missing file")
	}
	k, err := Load(path, true)
	if err != nil {
		t.Fatal(err)
	}
	e, err := k.Encrypter()
	if err != nil {
		t.Fatal(err)
	}
	s := model.Secret{Namespace: "a", Name: "S", KeyID: e.KeyID()}
	s.Ciphertext = e.Encrypt(s.Key(), "hunter2")
	moved := s
	moved.Namespace = "b"
	if _, err := k.Decrypt(&moved); err == nil {
		t.Error("decrypted a secret in another namespace")
	}
	first, _ := os.ReadFile(path)
	for _, step := range []struct {
		file              string
		reloads, decrypts bool
	}{{"# new\n" + GenerateKey() + "\n" + string(first), true, true}, {"garbage", false, true}, {"", false, true}, {GenerateKey(), true, false}} {
		if err := os.WriteFile(path, []byte(step.file), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := k.Reload(); (err == nil) != step.reloads {
			t.Errorf("reloading %q: %v", step.file, err)
		}
		if value, err := k.Decrypt(&s); (value == "hunter2") != step.decrypts {
			t.Errorf("with %q, Decrypt = %q, %v", step.file, value, err)
		}
	}
}

func testMasker() *Masker {
	return new(Masker).With(map[string]string{"A": "hunter2-xyz", "B": "first line\n  second line\n", "C": `q"<é>\pass`, "D": "123456", "E": `{"k":"v"}`})
}

func TestMaskText(t *testing.T) {
	for _, c := range []struct {
		in   string
		cut  Edges
		want string
	}{
		{"a hunter2-xyz b hunter2-xyzhunter2-xyz", Edges{}, "a *** b ***"},
		{`q"<Ã©>\pass`, Edges{}, "***"},
		{"second line", Edges{}, "***"},
		{`q\"<é>\\pass q\"\u003cé\u003e\\pass q\"<\u00e9>\\pass`, Edges{}, "*** *** ***"},
		{"aHVudGVyMi14eXo=", Edges{}, "***="},
		{"-xyz and hunt", Edges{}, "-xyz and hunt"},
		{"-xyz and hunt", Edges{Start: true, End: true}, "*** and ***"},
		{"nter2", Edges{Start: true, End: true}, "***"},
	} {
		if got := testMasker().Text(c.in, c.cut); got != c.want {
			t.Errorf("Text(%q, %+v) = %q, want %q", c.in, c.cut, got, c.want)
		}
	}
}

func TestMaskEncodings(t *testing.T) {
	m := new(Masker).With(map[string]string{"A": "it's a/b+c~d"})
	for _, in := range []string{
		`it'\''s a/b+c~d`, `it'"'"'s a/b+c~d`, "it%27s%20a/b%2Bc~d", "it's%20a%2fb%2bc%7e%64", "it%27s+a%2Fb%2Bc%7Ed",
	} {
		if got := m.Text("5% %41 "+in+" %4", Edges{}); got != "5% %41 *** %4" {
			t.Errorf("%s is masked as %s", in, got)
		}
	}
}

func TestMaskBackslashEscapes(t *testing.T) {
	m := new(Masker).With(map[string]string{"A": `Zq$8"h'u\n é%41`})
	for _, in := range []string{`Zq\$8\"h'u\\n é%41`, `Zq\$8\"h\'u\\n\ é%41`, `Zq$8"h\'u\\n é%41`, `Zq$8\\\"h'u\\\\n \\u00e9%41`} {
		if got := m.Text(`\"`+in+`\"`, Edges{}); got != `\"***\"` {
			t.Errorf("%s is masked as %s", in, got)
		}
	}
}

func TestMaskKeepsBoilerplate(t *testing.T) {
	pem := func(body string) string {
		return strings.Repeat("-----BEGIN CERTIFICATE-----\n"+body+"\n-----END CERTIFICATE-----\n", 2)
	}
	m := new(Masker).With(map[string]string{"A": pem("MIIDZk3vQ9xT"), "B": "{\n\"auth\": {\n\"pin\": 1234,\n\"enabled\": true\n}}", "C": "api-key:\n"})
	other := pem("MIIDp2LcR8bY")
	other += base64.StdEncoding.EncodeToString([]byte(other)) + `{"auth": {"enabled": true}}`
	for in, want := range map[string]string{other: other, pem("MIIDZk3vQ9xT"): pem(Mask), `"pin": 1234,`: Mask, "api-key:": Mask} {
		if got := m.JSON(quoteJSON(in, false)); string(got) != string(quoteJSON(want, false)) {
			t.Errorf("%q is masked as %s", in, got)
		}
	}
}

const longValue = "https://user:Zk3vQ9xT7mWp2LcR8bYn@db.example.com/production"

func TestMaskTruncatedValue(t *testing.T) {
	m := new(Masker).With(map[string]string{"A": longValue})
	const marker = `\n[… 12 bytes omitted …]\n`
	for n := minFragmentBytes; n < len(longValue); n++ {
		head, tail := longValue[:n], longValue[len(longValue)-n:]
		if got := m.Text("a: …"+tail+" b "+head+"… (9 bytes total)", Edges{}); got != "a: …*** b ***… (9 bytes total)" {
			t.Errorf("%d bytes: got message %s", n, got)
		}
		if got := m.JSON(job.JSON(`"a ` + head + marker + tail + ` b"`)); string(got) != `"a ***`+marker+`*** b"` {
			t.Errorf("%d bytes: got result %s", n, got)
		}
	}
	const unrelated = `{"production":"https://db.example.com/","user":"see https://…"}`
	if got := m.JSON(job.JSON(unrelated)); string(got) != unrelated {
		t.Errorf("unrelated data is masked as %s", got)
	}
}

func TestMaskWrappedBase64OfLongerText(t *testing.T) {
	// The value is padded with zero bytes, which base64 encodes as "A". Masking may miss a short fragment
	// and one character that encodes bits of both the value and the padding, so a leak needs 7 characters.
	line, leak := regexp.MustCompile(`.{76}`), regexp.MustCompile(`[^A*=\n]{7}`)
	for _, value := range []string{"hunter2-xyz", longValue, strings.Repeat(longValue, 4)} {
		m := new(Masker).With(map[string]string{"A": value})
		for offset := range 60 {
			encoded := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("\x00", offset) + value + "\x00\x00"))
			if got := m.Text(line.ReplaceAllString(encoded, "$0\n"), Edges{}); leak.MatchString(got) {
				t.Errorf("offset %d: got %s", offset, got)
			}
		}
	}
}

func BenchmarkMaskText(b *testing.B) {
	for name, c := range map[string]struct{ value, text string }{
		"typical":    {longValue, "2026-01-01 INFO processed a batch of 100 rows in 12 ms\n"},
		"repetitive": {strings.Repeat("a", 16<<10-1) + "b", "a"},
		"cuts":       {strings.Repeat("a", 16<<10-1) + "b", "aaaaaaa%61…"},
	} {
		b.Run(name, func(b *testing.B) {
			m, text := new(Masker).With(map[string]string{"A": c.value}), strings.Repeat(c.text, 1<<20/len(c.text))
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				m.Text(text, Edges{})
			}
		})
	}
}

func FuzzMaskJSON(f *testing.F) {
	m := testMasker()
	for in, want := range map[string]string{
		`{"hunter2-xyz": ["a \u0068unter2-xyz", 1234567, true, "\\"]}`: `{"***": ["a ***", "***", true, "\\"]}`,
		`[{"base64":"////aHVudGVyMi14eXo="},{"base64":"////"}]`:        `["***",{"base64":"////"}]`,
		`[{"k":"v"}]`:  `"***"`,
		`{hunter2-xyz`: `{***********`,
	} {
		if got := m.JSON(job.JSON(in)); string(got) != want {
			f.Errorf("JSON(%s) = %s, want %s", in, got, want)
		}
		f.Add(in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		out := m.JSON(job.JSON(in))
		if len(out) > len(in) || job.JSON(in).Valid() && !out.Valid() || strings.Contains(string(out), "hunter2-xyz") {
			t.Errorf("JSON(%s) = %s", in, out)
		}
	})
}
