package cli

import (
	"strings"
	"testing"
)

func TestWorkerArgv(t *testing.T) {
	for program, want := range map[string]string{
		` php  "my app/it's.php" --name='a b' '' C:\x`: `php|my app/it's.php|--name=a b||C:\x`,
		`php "a`: "",
		` `:      "",
	} {
		if argv, err := workerArgv(program); strings.Join(argv, "|") != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v", program, argv, err)
		}
	}
}
