package cli

import (
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// agentStopMargin is the time that an agent needs after its drain timeout to stop the remaining
// commands and report their results.
const agentStopMargin = 30 * time.Second

// notifySystemd sends a message in the format of sd_notify(3). It does nothing unless the process
// runs in a systemd unit with Type=notify.
func (a *app) notifySystemd(message string) {
	if _, err := daemon.SdNotify(false, message); err != nil {
		a.out.StderrPrintf("cannot notify systemd: %s\n", err)
	}
}

// notifyStarted lets `systemctl start` return, and sets the text that `systemctl status` shows.
func (a *app) notifyStarted(status string) { a.notifySystemd("READY=1\nSTATUS=" + status) }

// notifyDraining extends the unit's stop timeout, so that systemd does not kill an agent's jobs
// before the drain timeout has passed.
func (a *app) notifyDraining(timeout time.Duration) {
	a.notifySystemd(fmt.Sprintf("STATUS=Draining\nEXTEND_TIMEOUT_USEC=%d", timeout.Microseconds()+agentStopMargin.Microseconds()))
}
