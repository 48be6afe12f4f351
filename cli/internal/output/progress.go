package output

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/textutil"
)

// TransferProgress shows the progress of a file transfer on one line of stderr. It prints nothing
// if stderr is not a terminal, in JSON mode, or during the first second.
type TransferProgress struct {
	out        *Printer
	verb       string
	enabled    bool
	nextUpdate time.Time
	lineWidth  int
}

const (
	progressDelay    = time.Second
	progressInterval = 250 * time.Millisecond
)

// NewTransferProgress starts a progress line. verb is "sent" or "received".
func (p *Printer) NewTransferProgress(verb string) *TransferProgress {
	return &TransferProgress{out: p, verb: verb, enabled: IsTerminal(p.Stderr) && !p.JSON, nextUpdate: time.Now().Add(progressDelay)}
}

// Update redraws the line. It is a client.ProgressFunc; total is 0 if it is unknown.
func (p *TransferProgress) Update(done, total int64) {
	now := time.Now()
	if !p.enabled || now.Before(p.nextUpdate) {
		return
	}
	p.nextUpdate = now.Add(progressInterval)
	text := textutil.FormatBytes(done) + " " + p.verb
	if total > 0 {
		text = fmt.Sprintf("%d%%, %s of %s %s", 100*done/total, textutil.FormatBytes(done), textutil.FormatBytes(total), p.verb)
		if done == total && p.verb == "sent" {
			text += "; the cluster works on it"
		}
	}
	p.out.Notef("\r%-*s", p.lineWidth, text)
	p.lineWidth = len(text)
}

// Clear erases the line.
func (p *TransferProgress) Clear() {
	if p.lineWidth > 0 {
		p.out.Notef("\r%-*s\r", p.lineWidth, "")
	}
}
