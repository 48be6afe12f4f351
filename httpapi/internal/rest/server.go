package rest

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/internal/model"
)

// Server holds the state that all requests share. It is safe for concurrent use.
type Server struct {
	// MemoryBudget limits the memory of requests in flight.
	MemoryBudget MemoryBudget
	// Quotas provides the quotas on streams. If it is nil, only MemoryBudget limits them.
	Quotas func(namespace string) model.QuotaLimits

	log          *slog.Logger
	pageBuilders chan struct{} // holds one element for each request between StartPage and EndPage
	// open is cancelled by Close.
	open  context.Context //nolint:containedctx // ends the long requests
	close context.CancelFunc

	mu sync.Mutex
	// longRequests counts the open streams, calls and waiting requests.
	longRequests map[requestGroup]int64
}

// NewServer returns a Server that logs internal errors to log.
func NewServer(memory MemoryBudget, log *slog.Logger) *Server {
	s := &Server{MemoryBudget: memory, log: log, longRequests: map[requestGroup]int64{}}
	s.pageBuilders = make(chan struct{}, cmp.Or(memory.MaxPageBuilders, math.MaxInt32))
	s.open, s.close = context.WithCancel(context.Background())
	return s
}

// NewExchange wraps the writer of one request. Release its Memory when the request ends.
func (s *Server) NewExchange(rw http.ResponseWriter, r *http.Request) *Exchange {
	return &Exchange{
		ResponseWriter: rw,
		Request:        r,
		Query:          new(Query),
		Memory:         s.MemoryBudget.InFlight.NewCharge(),
		server:         s,
	}
}

// LongRequestCount returns the number of open streams, calls and waiting requests.
func (s *Server) LongRequestCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int(s.longRequests[requestGroup{wholeNode: true}])
}

// Close cancels all streams, calls and long-polling requests. Any such request that starts after
// Close is cancelled immediately.
func (s *Server) Close() { s.close() }

// Closed reports whether Close has been called.
func (s *Server) Closed() bool { return s.open.Err() != nil }
