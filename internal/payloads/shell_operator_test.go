package payloads

import (
	"strings"
	"testing"
)

func TestShellOperators(t *testing.T) {
	for payload, wantScript := range map[string]string{
		`{"argv":["rm","-rf","build","&&","cp","-r","src","dist"]}`: "rm -rf build && cp -r src dist",
		`{"argv":["sleep",1,"\u0026\u0026","true"]}`:                "sleep 1 && true",
		`{"argv":["false","||","ssh","h"]}`:                         "false || ssh h",
		`{"argv":["ssh-add","||","true"]}`:                          "ssh-add || true",
		`{"argv":["rm","a b","&&","true"]}`:                         "COMMAND && COMMAND",
		`{"argv":["rm","*.o","||","true"]}`:                         "COMMAND || COMMAND",

		`{"argv":["sh","-c","a && b"]}`:                     "",
		`{"argv":["sudo","/usr/bin/ssh","h","a","&&","b"]}`: "",
		`{"argv":["watch","a","||","b"]}`:                   "",
		`{"argv":["C:\\Windows\\CMD.EXE","/c","a","&&"]}`:   "",
		`{"argv":["powershell","a","&&","b"]}`:              "",
		`{"argv":["pwsh","-c","a","&&","b"]}`:               "",
		`{"argv":["find",".","-exec","rm","{}",";","|"]}`:   "",
		`{"argv":"&&"}`: "",
		`["&&"]`:        "",
		``:              "",
	} {
		argv := Argv("exec", []byte(payload))
		var script string
		if i := FindShellOperator(argv); i >= 0 {
			_, script, _ = strings.Cut(strings.TrimSuffix(ShellOperatorProblem(argv, i), "'"), "sh -c '")
		}
		if script != wantScript {
			t.Errorf("%s: got the script %q, want %q", payload, script, wantScript)
		}
	}
}
