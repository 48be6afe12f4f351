package output

import (
	"fmt"
	"time"
)

// TransferProgress shows how far something has come, on one line that is overwritten. It
// shows nothing when nobody watches, or it is done soon.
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

func (p *Printer) NewTransferProgress(verb string) *TransferProgress {
	return &TransferProgress{out: p, verb: verb, enabled: IsTerminal(p.Stderr) && !p.JSON, nextUpdate: time.Now().Add(progressDelay)}
}

// Update is a client.Progress.
func (p *TransferProgress) Update(done, total int64) {
	now := time.Now()
	if !p.enabled || now.Before(p.nextUpdate) {
		return
	}
	p.nextUpdate = now.Add(progressInterval)
	text := FormatBytes(done) + " " + p.verb
	if total > 0 {
		text = fmt.Sprintf("%d%%, %s of %s %s", 100*done/total, FormatBytes(done), FormatBytes(total), p.verb)
		if done == total && p.verb == "sent" {
			text += "; the cluster works on it"
		}
	}
	p.out.Notef("\r%-*s", p.lineWidth, text)
	p.lineWidth = len(text)
}

// Clear removes the line.
func (p *TransferProgress) Clear() {
	if p.lineWidth > 0 {
		p.out.Notef("\r%-*s\r", p.lineWidth, "")
	}
}
