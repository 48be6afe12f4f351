package cli

import (
	"compress/gzip"
	"io"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// cmdGunzip prints a gzip file's content. For a tar archive, that includes the headers.
func cmdGunzip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: gunzip FILE")
	}
	r, err := gzip.NewReader(strings.NewReader(ts.ReadFile(args[0])))
	ts.Check(err)
	_, err = io.Copy(ts.Stdout(), r)
	ts.Check(err)
}
