package featuretest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// submissionRecorder records which node responded to the latest submission, and which leader it named.
type submissionRecorder struct {
	next         http.RoundTripper
	node, leader string
}

func (s *submissionRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.next.RoundTrip(r)
	if err == nil && r.Method == http.MethodPost {
		s.node, s.leader = "http://"+r.URL.Host, resp.Header.Get("Orrery-Leader")
	}
	return resp, err
}

func TestClientPrefersEachLeader(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		c.Start(3)
		latest := &submissionRecorder{next: c.Host.HTTPClient().Transport}
		submitter := c.NewClient(client.Config{Addr: c.Followers()[0].URL(), Addrs: c.URLs(), HTTP: &http.Client{Transport: latest}})
		awaitMove := func() {
			leader := c.Leader().URL()
			c.Eventually("a submission to the leader", func() error {
				if _, err := submitter.Submit(t.Context(), api.Submission{Type: "echo"}); err != nil {
					t.Fatal(err)
				}
				if latest.node != leader || latest.leader != "" {
					return fmt.Errorf("%s responded and named the leader %q, want %s and none", latest.node, latest.leader, leader)
				}
				return nil
			})
		}

		awaitMove()
		if _, err := c.Client().Cluster.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		awaitMove()
		c.Leader().Crash()
		awaitMove()
	})
}
