package connectiontest

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"time"
)

var leaderCases = []testCase{
	{name: "dead leader", run: deadLeader},
	{name: "frozen leader", run: frozenLeader},
	{name: "leader loses its response", run: leaderLosesResponse},
	{name: "leader without memory", run: leaderWithoutMemory},
	{name: "leader with capital letters", run: leaderWithCapitalLetters, needsProcess: true},
	{name: "stale leader hint", run: staleLeaderHint},
	{name: "leader that only followers reach", run: firewalledLeader},
	{name: "leader behind a balancer", run: leaderBehindBalancer},
}

// follow responds as a follower of the given leader does.
func follow(leader *proxy) fault {
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		w.Header().Set("Orrery-Leader", leader.url())
		forward(w, r)
	}
}

// firstTries counts the requests with the payload that reached p before they reached other. If the node is slow, a
// client rightly hedges to any address.
func (p *proxy) firstTries(payload string, other *proxy) int {
	return len(slices.DeleteFunc(p.matching(payload), func(e exchange) bool {
		return slices.ContainsFunc(other.matching(payload), func(first exchange) bool {
			return first.requestID == e.requestID && first.at.Before(e.at)
		})
	}))
}

// startOnLeader returns a client that has moved from its first address to the leader.
func startOnLeader(s *scenario) (d *driver, follower, leader *proxy) {
	follower, leader = s.newProxy(), s.newProxy()
	follower.setFault(follow(leader))
	d = s.start("client", follower.url()+","+leader.url())
	// If the node is slow, a request reaches both addresses, and the client may continue with either.
	s.eventually("an enqueue that only the leader receives", func() bool {
		forwarded := len(follower.matching("moving"))
		d.expect("moving", "")
		return len(follower.matching("moving")) == forwarded
	})
	return d, follower, leader
}

func deadLeader(s *scenario) {
	d, follower, leader := startOnLeader(s)
	leader.stop()
	for range 5 {
		s.expectDuration(d.expect("later", ""), 0, 0)
	}
	if n := len(follower.matching("later")); n < 5 {
		s.t.Errorf("the follower received %d of 5 enqueues", n)
	}
}

func frozenLeader(s *scenario) {
	d, follower, leader := startOnLeader(s)
	leader.setFault(silence)
	s.expectDuration(d.expect("during", ""), 0, time.Second)
	for range 5 {
		d.expect("later", "")
	}
	if n := leader.firstTries("later", follower); n > 0 {
		s.t.Errorf("%d later requests went to the frozen leader first, because the follower still names it", n)
	}
}

func leaderLosesResponse(s *scenario) {
	d, follower, leader := startOnLeader(s)
	leader.setFault(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		forward(httptest.NewRecorder(), r)
		reject(http.StatusBadGateway)(w, r, nil)
	})
	d.expect("stored", "")
	s.expectOneRequestID(slices.Concat(leader.matching("stored"), follower.matching("stored")), 2)
	s.expectJobCount(d.lastID)
}

// Each node has its own memory for requests, so a follower can still forward them.
func leaderWithoutMemory(s *scenario) {
	d, follower, leader := startOnLeader(s)
	leader.setFault(problem(http.StatusTooManyRequests, "memory_full"))
	s.expectDuration(d.expect("during", ""), 0, 1500*time.Millisecond)
	for range 5 {
		d.expect("later", "")
	}
	if n := leader.firstTries("later", follower); n > 0 {
		s.t.Errorf("%d later requests went to the overloaded leader first", n)
	}
}

// A client that normalizes its addresses must treat the header in the same way.
func leaderWithCapitalLetters(s *scenario) {
	follower, leader := s.newProxy(), s.newProxy()
	url := leader.urlWithHost("LocalHost")
	follower.setFault(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		w.Header().Set("Orrery-Leader", url)
		forward(w, r)
	})
	d := s.start("client", follower.url()+","+url)
	s.eventually("a check of the leader", func() bool {
		d.expect("forwarded", "")
		return len(leader.matching("/readyz")) > 0
	})
}

func staleLeaderHint(s *scenario) {
	d, follower, deposed := startOnLeader(s)
	follower.setFault(nil)
	deposed.setFault(follow(follower))
	d.expect("redirected", "")
	for range 5 {
		d.expect("later", "")
	}
	if n := deposed.firstTries("later", follower); n > 0 {
		s.t.Errorf("%d later requests went to the deposed leader first", n)
	}
}

func firewalledLeader(s *scenario) {
	follower, leader := s.newProxy(), s.newProxy()
	follower.setFault(follow(leader))
	leader.setFault(silence)
	d := s.start("client", follower.url()+","+leader.url())
	s.eventually("a check of the leader", func() bool {
		d.expect("forwarded", "")
		return len(leader.matching("/readyz")) > 0
	})
	time.Sleep(time.Second)
	for range 5 {
		s.expectDuration(d.expect("forwarded", ""), 0, 0)
	}
	if n := leader.firstTries("forwarded", follower); n > 0 {
		s.t.Errorf("%d enqueues went to the unreachable leader first", n)
	}
}

func leaderBehindBalancer(s *scenario) {
	balancer, spare, leader := s.newProxy(), s.newProxy(), s.newProxy()
	balancer.setFault(follow(leader))
	for _, addrs := range []string{balancer.url(), balancer.url() + "," + spare.url()} {
		d := s.start("client", addrs)
		for range 5 {
			d.expect("balanced", "")
			time.Sleep(50 * time.Millisecond)
		}
	}
	if n := len(leader.connections()); n > 0 {
		s.t.Errorf("the client opened %d connections to an address that it was not given", n)
	}
}
