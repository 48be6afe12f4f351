//go:build long

package featuretest

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// TestSuggestionsForConfiguration restarts an existing node with a wrong flag or key, and carries
// out the advice in the resulting error message.
func TestSuggestionsForConfiguration(t *testing.T) {
	t.Parallel()
	otherAddress := suggestion{`choose another address with --http HOST:PORT`, func(in *incident, _ []string) {
		in.nodes[0].httpAddr = processtest.FreeAddr(in.t)
		in.start(in.nodes[0])
	}}
	busyAddress := func(in *incident) string {
		in.stop(in.nodes[0])
		l, err := (&net.ListenConfig{}).Listen(in.t.Context(), "tcp", in.nodes[0].httpAddr)
		in.must(err)
		in.removeCause = func() { _ = l.Close() }
		in.t.Cleanup(in.removeCause)
		return in.startExpectingError(in.nodes[0])
	}
	const token = "0123456789abcdef0123456789abcdef"
	onAllAddresses := func(in *incident) option {
		return withHTTP(strings.Replace(in.nodes[0].httpAddr, "127.0.0.1", "", 1))
	}
	public := func(token string) func(*incident) string {
		return func(in *incident) string {
			return provokeBadFlags(onAllAddresses(in), func(c *childConfig) { c.Token = token })(in)
		}
	}
	withToken := func(pattern string, useTLS bool) suggestion {
		return suggestion{pattern, func(in *incident, _ []string) {
			if useTLS {
				in.useTLS("")
			}
			in.token = token
			in.overrides = append(in.overrides, onAllAddresses(in), func(c *childConfig) { c.Token, c.Insecure = token, !useTLS })
			in.start(in.nodes[0])
		}}
	}
	// badTokenFile restarts the first node with a token file that has the given content. The
	// incident's removeCause function writes a valid token to that file.
	badTokenFile := func(content string) func(*incident) string {
		return func(in *incident) string {
			file := filepath.Join(in.t.TempDir(), "token")
			writeFile(in.t, file, content)
			in.token, in.overrides = token, []option{func(c *childConfig) { c.TokenFile = file }}
			in.removeCause = func() { writeFile(in.t, file, token) }
			return provokeBadFlags()(in)
		}
	}
	newCertificate := func(pattern string) suggestion {
		return suggestion{pattern, func(in *incident, _ []string) {
			in.useTLS("")
			in.start(in.nodes[0])
		}}
	}
	runSuggestionCases(t, []suggestionCase{
		{"token file empty", 1, badTokenFile("\n"), "is empty", suggestUndoAndRestart(`it must contain a token of at least`)},
		{"token too short", 1, badTokenFile("short"), "has only 5 characters", suggestUndoAndRestart(`the minimum is \d+`)},
		{"token of several words", 1, badTokenFile("two words"), "has 2 words", suggestUndoAndRestart(`use a single word of at least`)},
		{"token file too large", 1, badTokenFile(strings.Repeat("x", 1<<20)), "is too large", suggestion{`check that it is the right file`, func(in *incident, _ []string) {
			file := filepath.Join(in.t.TempDir(), "other-token")
			writeFile(in.t, file, token)
			in.overrides = []option{func(c *childConfig) { c.TokenFile = file }}
			in.start(in.nodes[0])
		}}},
		{"two tokens with one name", 1, func(in *incident) string {
			file, first := filepath.Join(in.t.TempDir(), "token"), "ci: "+strings.ToUpper(token)+"\n"
			writeFile(in.t, file, first+"ci: "+token)
			in.token, in.overrides = token, []option{func(c *childConfig) { c.TokenFile = file }}
			in.removeCause = func() { writeFile(in.t, file, first+"deploy: "+token) }
			return provokeBadFlags()(in)
		}, "line 2: the name is already used on line 1", suggestUndoAndRestart(`give each token a unique name`)},
		{"certificate expired", 1, provokeBadCertificate(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }), "it expired at", newCertificate(`renew it`)},
		{
			"certificate without a name", 1, provokeBadCertificate(func(c *x509.Certificate) { c.IPAddresses = nil }),
			"subjectAltName", newCertificate(`create a certificate for the names and addresses of this node`),
		},
		{"address of another member advertised", 3, func(in *incident) string {
			n := in.nodes[0].testCluster.addNodes(1)[0]
			n.spawn(withJoin(in.nodes...), func(c *childConfig) { c.Advertise = in.nodes[0].clusterAddr })
			in.nodes = append(in.nodes, n)
			n.waitForOutput("both advertise the address")
			in.stop(n)
			return n.stderr.String()
		}, "both advertise the address", suggestion{`give each node its own address with --cluster or --advertise`, func(in *incident, _ []string) {
			in.nodes[3].spawn(withJoin(in.nodes[:3]...))
			waitForNodesReady(in.t, in.nodes[3])
			in.awaitVoters(in.nodes[3])
		}}},
		{"public address, token and TLS added", 1, public(""), "no token is set", withToken(`--token-file token --tls-cert FILE --tls-key FILE`, true)},
		{"public address, TLS added", 1, public(token), "without TLS", withToken(`--tls-cert FILE and --tls-key FILE`, true)},
		{"public address, --insecure added", 1, public(token), "without TLS", withToken(`use --insecure`, false)},
		{"no private address to advertise", 3, func(in *incident) string {
			in.requireRoot("create a network namespace")
			n := in.nodes[0]
			in.stop(n)
			in.overrides = []option{withCluster(strings.Replace(n.clusterAddr, "127.0.0.1", "", 1))}
			if out, err := exec.CommandContext(timeoutContext(in.t), "unshare", "-n", "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
				in.t.Skipf("cannot create a network namespace: %v: %s", err, out)
			}
			cmd := exec.CommandContext(timeoutContext(in.t), "unshare", "-n", "sh", "-c", `ip link set lo up && exec "$0"`, os.Args[0])
			cmd.Env = childEnviron(in.t, in.nodeOptions(n)...)
			out, _ := cmd.CombinedOutput()
			return string(out)
		}, "has no private address", suggestion{`with --advertise HOST:PORT`, func(in *incident, _ []string) {
			in.overrides = append(in.overrides, func(c *childConfig) { c.Advertise = "127.0.0.1" })
			in.start(in.nodes[0])
			in.overrides = nil // the overrides apply only to the first node; the others keep their own ports
		}}},
		{"no data directory", 1, provokeBadFlags(withData("")), "no data directory", suggestRestartWith(`set one with --data DIR`)},
		{"data directory is a file", 1, func(in *incident) string {
			return provokeBadFlags(withData(filepath.Join(in.nodes[0].dataDir, "node.json")))(in)
		}, "is not a directory", suggestRestartWith(`specify a directory with --data DIR`)},
		{"parent of the data directory", 1, func(in *incident) string {
			return provokeBadFlags(withData(filepath.Dir(in.nodes[0].dataDir)))(in)
		}, "not empty", suggestRestartWith(`set --data DIR to the node's data directory`)},
		{"new node in a directory that is not empty", 3, func(in *incident) string {
			return provokeBadFlags(withData(filepath.Dir(in.nodes[0].dataDir)))(in)
		}, "not empty", suggestion{`or to an empty directory for a new node`, restartInEmptyDirectory}},
		{"data directory of another running node", 3, func(in *incident) string {
			return provokeBadFlags(withData(in.nodes[1].dataDir))(in)
		}, "in use by another node", suggestion{`choose another directory with --data DIR`, restartInEmptyDirectory}},
		{
			"open file limit too low", 1, provokeBadFlags(withOpenFileLimit(100)), "limit on open files is 100",
			suggestion{"needs at least (\\d+); raise it with `ulimit -n \\d+`", func(in *incident, m []string) {
				limit, err := strconv.ParseUint(m[1], 10, 64)
				in.must(err)
				in.overrides = []option{withOpenFileLimit(limit)} // use the minimum from the message, because the recommended value may exceed the hard limit
				in.start(in.nodes[0])
			}},
		},

		{"malformed HTTP address", 1, provokeBadFlags(withHTTP("7700")), "is not an address", suggestRestartWith(`set a valid address with --http`)},
		{"public address without a token", 1, provokeBadFlags(withHTTP("192.0.2.1:7700")), "no token is set", suggestRestartWith(`Listen on 127.0.0.1 only`)},
		{
			"public address without TLS", 1, provokeBadFlags(withHTTP("192.0.2.1:7700"), func(c *childConfig) { c.Token = token }),
			"without TLS", suggestRestartWith(`listen on 127.0.0.1 behind an HTTPS proxy`),
		},
		{
			"address of another machine", 1, provokeBadFlags(withHTTP("192.0.2.1:7700"), func(c *childConfig) { c.Token, c.Insecure = token, true }),
			"has no address", otherAddress,
		},
		{"address in use, another chosen", 1, busyAddress, "is in use", otherAddress},
		{"address in use, the program stopped", 1, busyAddress, "is in use", suggestUndoAndRestart(`stop the program that is using it`)},
		{
			"public profiling address", 1, provokeBadFlags(func(c *childConfig) { c.PprofAddr = "192.0.2.1:6060" }), "--pprof-addr",
			suggestRestartWith(`loopback address such as 127.0.0.1`, func(c *childConfig) { c.PprofAddr = "127.0.0.1:0" }),
		},
		{
			"malformed advertised URL", 1, provokeBadFlags(func(c *childConfig) { c.HTTPAdvertise = "node1" }), "is not a valid URL",
			suggestRestartWith(`use one such as http://`, func(c *childConfig) { c.HTTPAdvertise = "http://127.0.0.1:7700" }),
		},
		{
			"certificate without its key", 1, provokeBadFlags(func(c *childConfig) { c.TLSCert = "cert.pem" }), "needs a certificate and its key",
			newCertificate(`set both --tls-cert FILE and --tls-key FILE`),
		},
		{"HTTP advertised with TLS", 1, func(in *incident) string {
			in.useTLS("http://" + in.nodes[0].httpAddr)
			return provokeBadFlags()(in)
		}, "serves HTTPS", suggestion{`advertise (https://\S+)`, func(in *incident, m []string) {
			in.useTLS(m[1])
			in.start(in.nodes[0])
		}}},

		{
			"--bootstrap-expect 1 with --join", 3, provokeBadFlags(withBootstrapExpect(1)), "use only one",
			suggestRestartWith(`--join, if the cluster already exists`, withBootstrapExpect(0)),
		},
		{"negative --bootstrap-expect", 3, provokeBadFlags(withBootstrapExpect(-1)), "must not be negative", suggestRestartWith(`such as 3`, withBootstrapExpect(3))},
		{"--join without a port", 3, provokeBadFlags(func(c *childConfig) { c.Join = []string{"127.0.0.1"} }), "not a valid cluster address", suggestRestartWith(`such as 10.0.0.1:7701`)},
		{
			"unspecified advertised address", 3, provokeBadFlags(func(c *childConfig) { c.Advertise = "0.0.0.0:7701" }), "cannot advertise 0.0.0.0:7701",
			suggestRestartWith(`specify an address of this machine that other nodes can reach`, func(c *childConfig) { c.Advertise = "127.0.0.1" }),
		},
		{"key file missing on one node", 3, provokeBadKeyFile(nil), "does not exist", suggestUndoAndRestart(`copy it from another node`)},
		{"key file empty on one node", 3, provokeBadKeyFile([]byte("\n")), "there is no key", suggestUndoAndRestart(`copy the file from another node`)},
		{"key malformed on one node", 3, provokeBadKeyFile([]byte("not a key\n")), "is not base64", suggestUndoAndRestart(`copy the file from another node`)},
		{"key truncated on one node", 3, provokeBadKeyFile([]byte("AAAA\n")), "is 3 bytes long", suggestUndoAndRestart(`copy the file from another node`)},
		{"key file missing on every node", 3, func(in *incident) string {
			in.stop(in.nodes...)
			in.must(os.Remove(in.nodes[0].testCluster.keyFile))
			return in.startExpectingError(in.nodes[0])
		}, "does not exist", suggestion{"if no node has a key file, create the file with `orrery cluster key --out (\\S+)` and copy it to every node", func(in *incident, m []string) {
			writeFile(in.t, m[1], keyring.GenerateKey())
			in.start(in.nodes...)
		}}},
		{"key file empty on every node", 3, func(in *incident) string {
			in.stop(in.nodes...)
			writeFile(in.t, in.nodes[0].testCluster.keyFile, "")
			return in.startExpectingError(in.nodes[0])
		}, "there is no key", suggestion{"if no node has a key, create one with `orrery cluster key` and copy it to every node", func(in *incident, _ []string) {
			writeFile(in.t, in.nodes[0].testCluster.keyFile, keyring.GenerateKey())
			in.start(in.nodes...)
		}}},
		{"wrong key", 3, func(in *incident) string {
			n := in.nodes[0]
			in.stop(n)
			n.spawn(withKeyFile(newKeyFile(in.t)), withJoin(in.nodes...))
			n.waitForOutput("different cluster key")
			in.stop(n)
			return n.stderr.String()
		}, "different cluster key", suggestRestartWith(`all nodes need the same key file`)},
		{"second cluster kept", 3, provokeSecondCluster, "this node has started a new cluster", suggestion{"to keep the new cluster and its jobs, stop this node, run `orrery cluster recover` on it, start it again and run `orrery cluster resume`", func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.nodes = in.nodes[:1]
			in.recoverNode(in.nodes[0])
		}}},
		{"member of another cluster", 3, provokeForeignMember, "another cluster", suggestion{`then move that node's data directory aside`, func(in *incident, _ []string) {
			in.rejoin(in.nodes[3], in.nodes[0])
		}}},
		{"member of another cluster, kept separate", 3, provokeForeignMember, "another cluster", suggestion{`otherwise correct --join and give each cluster its own key`, func(in *incident, _ []string) {
			other := in.nodes[3]
			in.nodes = in.nodes[:3]
			other.spawn(withKeyFile(newKeyFile(in.t)))
			waitForNodesReady(in.t, other)
			other.waitForJob(1)
		}}},
	})
}

// provokeSecondCluster makes the first node form a new cluster with a job of its own while the
// other nodes are down. It then starts the others and returns the first node's /readyz response.
func provokeSecondCluster(in *incident) string {
	n := in.nodes[0]
	in.stop(in.nodes...)
	in.moveAside(n.dataDir)
	n.spawn(withBootstrapExpect(1))
	waitForNodesReady(in.t, n)
	clear(in.ackedJobTypes)
	in.submit(n)
	in.spawn(in.nodes[1:]...)
	n.waitUntilUnready("second_cluster")
	_, body := n.probeReadyz()
	return body
}

// provokeForeignMember tries to add a node that already belongs to another cluster and has a job of
// its own. It returns that node's log output.
func provokeForeignMember(in *incident) string {
	n := in.nodes[0].testCluster.startAndBootstrap(1)[0]
	_, err := n.client.Submit(timeoutContext(in.t), api.Submission{Type: "foreign"})
	in.must(err)
	in.stop(n)
	n.spawn(withJoin(in.nodes...))
	in.nodes = append(in.nodes, n)
	n.waitForOutput("belongs to another cluster")
	in.stop(n)
	return n.stderr.String()
}

// provokeBadFlags restarts the first node with wrong flags and returns its startup error.
func provokeBadFlags(options ...option) func(*incident) string {
	return func(in *incident) string {
		in.stop(in.nodes[0])
		return in.startExpectingError(in.nodes[0], options...)
	}
}

// provokeBadCertificate returns a function that restarts the first node with a bad certificate and
// returns the node's log. The change callback makes the certificate bad. The node must still start,
// because its cluster may need it.
func provokeBadCertificate(change func(*x509.Certificate)) func(*incident) string {
	return func(in *incident) string {
		cert, key := WriteCertificate(in.t, in.t.TempDir(), 1, time.Hour, change)
		n := in.nodes[0]
		in.stop(n)
		in.overrides = []option{func(c *childConfig) { c.TLSCert, c.TLSKey = cert, key }}
		in.spawn(n)
		n.waitForOutput("clients will reject the TLS certificate")
		n.Kill()
		return n.stderr.String()
	}
}

// provokeBadKeyFile returns a function that restarts the first node with a new key file instead of
// the cluster's. The new file has the given content. If content is nil, the file is not created.
func provokeBadKeyFile(content []byte) func(*incident) string {
	return func(in *incident) string {
		file := filepath.Join(in.t.TempDir(), "key")
		if content != nil {
			writeFile(in.t, file, string(content))
		}
		in.overrides = []option{withKeyFile(file)}
		in.removeCause = func() { in.runCommand("cp", in.nodes[0].testCluster.keyFile, file) }
		return provokeBadFlags()(in)
	}
}

// suggestRestartWith returns a suggestion that starts the first node with its original flags
// plus the options.
func suggestRestartWith(pattern string, options ...option) suggestion {
	return suggestion{pattern, func(in *incident, _ []string) {
		in.overrides = append(in.overrides, options...)
		in.start(in.nodes[0])
	}}
}

// suggestUndoAndRestart returns a suggestion for error messages that match pattern. Following the
// suggestion removes the cause of the error and starts the first node.
func suggestUndoAndRestart(pattern string) suggestion {
	return suggestion{pattern, func(in *incident, _ []string) {
		in.removeCause()
		in.start(in.nodes[0])
	}}
}

func restartInEmptyDirectory(in *incident, _ []string) {
	in.nodes[0].dataDir = newDataDir(in.t)
	in.start(in.nodes[0])
	in.awaitVoters(in.nodes[0])
}

func (in *incident) useTLS(advertise string) {
	cert, key := WriteCertificate(in.t, in.t.TempDir(), 1, time.Hour)
	in.caFile, in.overrides = cert, []option{func(c *childConfig) { c.TLSCert, c.TLSKey, c.HTTPAdvertise = cert, key, advertise }}
}

// TestSuggestionsForBootstrap carries out the advice that nodes print when they cannot form their
// first cluster.
func TestSuggestionsForBootstrap(t *testing.T) {
	t.Parallel()
	withBootstrapFile := func(in *incident, content string) *testNode {
		n := in.nodes[0]
		d, err := datadir.Open(n.dataDir, "test")
		in.must(err)
		in.must(d.Close())
		writeFile(in.t, filepath.Join(n.dataDir, datadir.BootstrapFile), strings.ReplaceAll(content, "SELF", d.NodeID()))
		return n
	}
	// Each function provokes a message and then carries out the advice in that message. When the
	// function returns, the nodes are stopped and ready to be started.
	for name, follow := range map[string]func(in *incident){
		"no --bootstrap-expect": func(in *incident) {
			n := in.nodes[0]
			n.spawn(withJoin(in.nodes...))
			n.waitUntilUnready("start each of its nodes with --bootstrap-expect N")
			in.stop(n)
		},
		"too few nodes": func(in *incident) {
			n := in.nodes[0]
			n.spawn(withBootstrapExpect(3))
			n.waitUntilUnready("start the others with --bootstrap-expect 3 --join " + n.clusterAddr)
			for _, other := range in.nodes[1:] {
				other.spawn(withBootstrapExpect(3), withJoin(n))
			}
			waitForNodesReady(in.t, in.nodes...)
			in.stop(in.nodes...)
		},
		"different numbers": func(in *incident) {
			in.spawn(in.nodes[:2]...)
			in.nodes[2].spawn(withJoin(in.nodes...), withBootstrapExpect(5))
			in.nodes[0].waitUntilUnready("start all of them with the same number")
			in.stop(in.nodes...)
		},
		"bootstrap.json damaged": func(in *incident) {
			n := withBootstrapFile(in, "garbage")
			if got := in.startExpectingError(n); !strings.Contains(got, "if the cluster has never started, stop all its nodes, move their data directories aside") {
				in.t.Fatalf("unexpected error: %s", got)
			}
			in.moveAside(n.dataDir)
		},
		"bootstrap node lost": func(in *incident) {
			n := withBootstrapFile(in, fmt.Sprintf(`{"layout":1,"promised":{"proposer":"n-lost","number":1,"cluster":"LOST","servers":[`+
				`{"id":"n-lost","address":%q},{"id":"SELF","address":%q},{"id":"n-third","address":%q}]}}`, in.nodes[1].clusterAddr, in.nodes[0].clusterAddr, in.nodes[2].clusterAddr))
			in.spawn(n)
			n.waitUntilUnready("if it is permanently lost and the cluster has never started, stop this node, move its data directory aside and start it again")
			in.stop(n)
			in.moveAside(n.dataDir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := &incident{t: t, nodes: newTestCluster(t).addNodes(3), ackedJobTypes: map[job.ID]string{}}
			follow(in)
			in.start(in.nodes...)
			in.checkRecovered()
		})
	}
}
