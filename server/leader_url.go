package server

// leaderURL returns the advertised URL of the leader's API. It returns "" on the leader, and if the URL is unknown.
func (s *Server) leaderURL() string {
	if url := s.cachedLeaderURL.Load(); url != nil {
		return *url
	}
	return ""
}

// refreshLeaderURL is called when the leader changes, and every few seconds. The URL is cached because every write reads it.
func (s *Server) refreshLeaderURL() {
	if s.peerNetwork != nil {
		s.cachedLeaderURL.Store(new(s.peerNetwork.PeerURL(s.raftNode.Leader())))
	}
}
