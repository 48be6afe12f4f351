package notify

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/model/channel"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// heartbeatTimeout covers the check and the request together, so a heartbeat never reports an older check.
	heartbeatTimeout = 10 * time.Second
	// heartbeatRetryDelay follows a failure. It also precedes the first heartbeat, so that a leader whose
	// services keep restarting sends none.
	heartbeatRetryDelay = 5 * time.Second
)

// Heartbeat periodically requests the URL of an external dead man's switch.
type Heartbeat struct {
	Sender *Sender
	// URLFile holds the URL. It is read for each heartbeat.
	URLFile  string
	Interval time.Duration
	// Check returns an error if the leader of the term cannot record alerts.
	Check func(ctx context.Context, term uint64) error
	Log   *slog.Logger
}

// Validate returns an error unless URLFile contains a URL.
func (h *Heartbeat) Validate() error {
	_, err := h.readRequest()
	return err
}

func (h *Heartbeat) readRequest() (*workflow.NotifyRequest, error) {
	if strings.Contains(h.URLFile, "://") { // the error of Read would quote the URL
		return nil, fmt.Errorf("%s takes the path of a file that contains the URL, not the URL itself", heartbeatFlag)
	}

	data, err := textfile.Read(h.URLFile, textfile.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", heartbeatFlag, err)
	}
	u, problem := channel.ParseURL(strings.TrimSpace(string(data)))
	if problem != "" {
		return nil, fmt.Errorf("%s: the content of %s %s", heartbeatFlag, h.URLFile, problem)
	}
	return &workflow.NotifyRequest{Method: http.MethodGet, URL: u.String(), SecretValues: secretURLParts(u)}, nil
}

const heartbeatFlag = "--heartbeat-url-file"

// Lead sends heartbeats until ctx is done. It logs failures at most once a minute.
func (h *Heartbeat) Lead(ctx context.Context, term uint64) error {
	var warnedAt time.Time
	retryDelay := min(h.Interval, heartbeatRetryDelay)
	delay := retryDelay
	for ctxutil.Sleep(ctx, delay) {
		err := h.send(ctx, term)
		if err == nil {
			delay = h.Interval
			continue
		}

		delay = retryDelay
		if ctx.Err() == nil && time.Since(warnedAt) >= time.Minute {
			warnedAt = time.Now()
			h.Log.WarnContext(ctx, "could not send a heartbeat to the external monitor", obs.Err(err))
		}
	}
	return nil
}

func (h *Heartbeat) send(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()

	request, err := h.readRequest()
	if err != nil {
		return err
	}
	if err := h.Check(ctx, term); err != nil {
		return fmt.Errorf("the cluster cannot record alerts: %w", err)
	}
	return h.Sender.sendWithoutRevealingURL(ctx, request)
}
