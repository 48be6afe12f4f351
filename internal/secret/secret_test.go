package secret

import (
	"os"
	"path/filepath"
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

func FuzzMaskJSON(f *testing.F) {
	m := testMasker()
	for in, want := range map[string]string{
		`{"hunter2-xyz": ["a \u0068unter2-xyz", 1234567, true, "\\"]}`: `{"***": ["a ***", "***", true, "\\"]}`,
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
