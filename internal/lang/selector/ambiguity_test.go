package selector

import "testing"

func TestCheckNew(t *testing.T) {
	ambiguous := []string{
		"id!=db-1 id!=web-1", "id!=db-1 and id!=web-1", "env!=prod;role!=db", "env!=prod&role!=db", "disk>=200 env=test",
		"role=db|web env=test", "id!=a|id!=b", "env!==prod", "env!=prod\u00a0canary", "env!=prod\n!canary",
		"!prod;db", "!prod|staging", "gpu;env!=prod",
	}
	for _, text := range ambiguous {
		if _, err := Parse(text); err != nil {
			t.Errorf("Parse(%q) returned %v, but a stored selector must stay valid", text, err)
		}
		if CheckNew(text) == nil {
			t.Errorf("CheckNew accepted %q", text)
		}
	}

	for _, text := range []string{
		"", "id != db-1 , id != web-1", "os=Ubuntu 22.04", `os!="Ubuntu 22.04"`, `os="a b"|'c=d'`, "env!=a | b", "id!=web-*",
		`id != "db-1" && id != "web-1"`, "!prod",
	} {
		if err := CheckNew(text); err != nil {
			t.Errorf("CheckNew(%q) returned %v", text, err)
		}
	}
}
