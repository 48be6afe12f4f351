package scheduler

import "time"

// diskPollInterval is how often the scheduler calls Config.DiskCritical.
const diskPollInterval = 100 * time.Millisecond

// diskGate stops all dispatching while disk space is critically low, so that the remaining space
// is left for the results and logs of jobs that are already running.
type diskGate struct {
	blocked *refusal // nil while there is enough space
	poll    timer
}

func (d *diskGate) ask(*group) *refusal { return d.blocked }

// watchDisk installs the gate if Config.DiskCritical is set.
func (t *term) watchDisk() {
	if t.s.cfg.DiskCritical == nil {
		return
	}
	d := new(diskGate)
	d.poll.owner = d
	t.gates = append([]gate{d}, t.gates...)
	d.expire(t, t.now(), nil)
}

// expire implements expirer.
func (d *diskGate) expire(t *term, now time.Duration, _ *effects) {
	switch critical := t.s.cfg.DiskCritical(); {
	case critical && d.blocked == nil:
		d.blocked = newRefusal(func() Reason {
			return Reason{Kind: DiskCritical, Text: "no jobs are dispatched while the cluster is critically low on disk space; cancel and delete runs, delete jobs or add space"}
		})
	case !critical && d.blocked != nil:
		was := d.blocked
		d.blocked = nil
		t.lift(was)
	}
	t.setTimer(&d.poll, now+diskPollInterval)
}
