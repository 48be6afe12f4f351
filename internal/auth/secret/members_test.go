package secret

import "testing"

func TestCredentialMembersOfJSONAreMasked(t *testing.T) {
	t.Parallel()
	masker := new(Masker).With(map[string]string{"LOGIN": `{
  "user": "reporting",
  "size": 1e999,
  "databases": [{"host": "db.example", "Password": "plum\u002dKettle", "api_key": "abc"}],
  "tokens": {"refresh_token": "r3fresh-me", "region": "eu-north"}
}`})
	for text, want := range map[string]string{
		`{'user': 'reporting', 'Password': 'plum-Kettle'}`: `{'user': 'reporting', 'Password': '***'}`,
		`db.example?t=r3fresh%2Dme in eu-north`:            `db.example?t=*** in eu-north`,
		`cGx1bS1LZXR0bGU=`:                                 `***=`,
		`abc is too short to mask`:                         `abc is too short to mask`,
	} {
		if got := masker.Text(text, Edges{}); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
	}
}
