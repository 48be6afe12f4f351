package featuretest

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
)

const clusterAdminRole = `{"role":"admin","namespace":"*"}`

// rightsRemovals maps ways to remove eve's rights to the status of her requests in flight.
var rightsRemovals = map[command.Command]int{
	&command.DeleteIdentity{Name: "eve"}: http.StatusUnauthorized,
	&command.SetIdentity{Name: "eve"}:    http.StatusServiceUnavailable,
}

func TestRequestInFlightLosesItsRights(t *testing.T) {
	t.Parallel()
	for removal, want := range rightsRemovals {
		for _, line := range []string{
			`PUT /v1/identities/backdoor {"roles":[]}`, `POST /v1/jobs {"type":"a"}`, `POST /v1/agents/a1/call/echo {}`,
			`POST /v1/cluster/restore?confirm=true x`, `GET /v1/jobs/1?wait=60s `,
		} {
			synctest.Test(t, func(t *testing.T) {
				a := newCallTestAPI(t)
				a.reconfigure(func(c *httpapi.Config) { c.Cluster, c.TempDir = newFakeCluster(), t.TempDir() })
				a.post("/v1/jobs", `{"type":"a"}`).wantStatus(http.StatusCreated)
				eve, parts := a.signInAs("eve", clusterAdminRole), strings.SplitN(line, " ", 3)
				body, sender := io.Pipe()
				defer body.Close()
				r, w := httptest.NewRequestWithContext(t.Context(), parts[0], "http://127.0.0.1"+parts[1], body), httptest.NewRecorder()
				r.Header.Set(eve[0], eve[1])
				if strings.HasPrefix(parts[2], "{") {
					r.Header.Set("Content-Type", "application/json")
				}
				time.AfterFunc(time.Second, func() {
					a.propose(removal)
					time.Sleep(time.Second)
					_, _ = io.WriteString(sender, parts[2])
					_ = sender.Close()
				})
				start := time.Now()
				a.ServeHTTP(w, r)
				if took := time.Since(start); took > 2*time.Second {
					t.Errorf("%s continued for %s", line, took)
				}
				time.Sleep(time.Minute) // lets the sender finish
				if w.Code != want {
					t.Errorf("%s after %s: got %d %s, want %d", line, removal.Kind(), w.Code, w.Body, want)
				}
			})
		}
	}
}

// outdatedNode commits a command that the API has not seen yet before each proposal.
type outdatedNode struct {
	*fakeNode
	unseen command.Command
}

func (n *outdatedNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	results, err := n.fakeNode.Propose(ctx, append([]command.Item{{Command: n.unseen}}, items...)...)
	if err != nil {
		return nil, err
	}
	return results[1:], nil
}

func TestLaggingNodeCannotWriteWithRemovedRights(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for removal, want := range rightsRemovals {
			a := newTestAPI(t)
			eve := a.signInAs("eve", clusterAdminRole)
			a.reconfigure(func(c *httpapi.Config) { c.Node = &outdatedNode{a.node, removal} })
			a.put("/v1/identities/backdoor", `{"roles":[]}`, eve...).wantStatus(want)
			if a.machine.Identity("backdoor") != nil {
				t.Errorf("the identity was created after %s", removal.Kind())
			}
		}
	})
}

func TestNodeCatchesUpBeforeTrustingIssuedTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		caughtUp := make(chan struct{})
		a := newTestAPI(t, func(c *httpapi.Config) { c.CaughtUp = caughtUp })
		eve := a.signInAs("eve", clusterAdminRole)
		a.node.failProposals(job.ErrNotLeader)
		a.get("/v1/jobs", eve...).wantProblem(http.StatusServiceUnavailable, "token_unverifiable")
		a.get("/metrics", eve...).wantStatus(http.StatusOK)
		close(caughtUp)
		a.get("/v1/jobs", eve...).wantStatus(http.StatusOK)
		a.post("/v1/cluster/snapshot", "", eve...).wantProblem(http.StatusServiceUnavailable, "token_unverifiable")
	})
}

func TestReadThatCatchesUpSeesTheRevocation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for removal, want := range rightsRemovals {
			want = min(want, http.StatusForbidden) // the read is authorized with the new roles
			for _, path := range []string{"/v1/jobs/1", "/v1/jobs?consistency=linearizable", "/v1/jobs/1/payload"} {
				a := newTestAPI(t)
				eve := a.signInAs("eve", clusterAdminRole)
				a.node.onReadIndex = func(context.Context) error {
					a.node.onReadIndex = nil
					a.propose(removal)
					a.post("/v1/jobs", `{"type":"a","payload":"canary"}`).wantStatus(http.StatusCreated)
					return nil
				}
				if r := a.get(path, eve...); r.status != want || strings.Contains(string(r.body), "canary") {
					t.Errorf("%s after %s: got %d %s, want %d", path, removal.Kind(), r.status, r.body, want)
				}
			}
		}
	})
}

func TestPastedTokenIsNotWrittenToTheLog(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		secret := strings.TrimPrefix(a.signInAs("eve", "viewer")[1], "Bearer ")
		before := a.node.proposedItemCount
		for _, collection := range []string{"identities", "tokens", "join-tokens", "enrollments", "secrets"} {
			a.sendRequest(http.MethodDelete, "/v1/"+collection+"/"+secret, "").wantProblem(http.StatusBadRequest, "invalid_name")
		}
		a.post("/v1/tokens", `{"identity":"`+secret+`"}`).wantStatus(http.StatusBadRequest)
		if n := a.node.proposedItemCount - before; n > 0 {
			t.Errorf("%d commands were proposed", n)
		}
	})
}
