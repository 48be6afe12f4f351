//go:build long

package cli

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/rogpeppe/go-internal/testscript"
)

// TestLongScripts runs the scripts that kill, restart and update real processes.
func TestLongScripts(t *testing.T) {
	t.Parallel()
	params := scriptParams(t, "long", "restart")
	params.Cmds["freeport"], params.Cmds["publish"] = cmdFindFreePorts, cmdPublishUpdates
	runProcessScripts(t, params)
}

// cmdFindFreePorts sets each named variable to a port that is free for both TCP and UDP.
func cmdFindFreePorts(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: freeport NAME...")
	}
	ports, err := processtest.FreePorts(len(args))
	ts.Check(err)
	for i, name := range args {
		ts.Setenv(name, ports[i])
	}
}

// cmdPublishUpdates signs each file in a directory for agent.update, and serves the directory at
// $PUBLISHED. It writes the public key to key.pub.
func cmdPublishUpdates(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: publish DIR")
	}
	public, private, err := ed25519.GenerateKey(nil)
	ts.Check(err)
	der, err := x509.MarshalPKIXPublicKey(public)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs("key.pub"), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600))
	dir := ts.MkAbs(args[0])
	entries, err := os.ReadDir(dir)
	ts.Check(err)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		ts.Check(os.WriteFile(path+".sig", ed25519.Sign(private, []byte(ts.ReadFile(path))), 0o600))
	}
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	ts.Defer(server.Close)
	ts.Setenv("PUBLISHED", server.URL)
}
