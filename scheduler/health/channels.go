package health

import (
	"cmp"
	"time"

	"github.com/orrery-io/orrery/internal/model"
)

// maxChannelErrors limits the size of a channelReport.
const maxChannelErrors = 200

// channelReport lists the channels of alerts that the leader cannot use. Only the leader sends messages,
// and its keys and flags can differ from those of the other nodes.
type channelReport struct {
	// Errors is indexed by channelID.
	Errors    map[string]string `json:"errors,omitempty"`
	Truncated bool              `json:"truncated,omitempty"`
	expiry    time.Time
}

func channelID(a *model.Alert) string { return a.Namespace + "/" + a.Channel }

// reportChannels returns nil unless this node leads a cluster.
func (c *Checker) reportChannels() *channelReport {
	if c.cfg.CallNode == nil || c.cfg.Cluster.Leader() != c.cfg.NodeID {
		return nil
	}

	start := time.Now()
	if report := c.latestChannels.Load(); report != nil && start.Before(report.expiry) {
		return report
	}

	report := &channelReport{Errors: map[string]string{}}
	for id, alerts := range groupBy(c.cfg.Machine.Alerts(), channelID) {
		if problem := c.localChannelError(alerts[0]); problem != "" {
			report.Truncated = len(report.Errors) == maxChannelErrors
			if report.Truncated {
				break
			}
			report.Errors[id] = problem
		}
	}

	// An expensive report is reused for longer.
	report.expiry = time.Now().Add(min(100*time.Since(start), maxCacheLifetime))
	c.latestChannels.Store(report)
	return report
}

func (c *Checker) localChannelError(a *model.Alert) string {
	if channel := c.cfg.Machine.Channel(model.KeyOf(a.Namespace, a.Channel)); channel != nil {
		if err := c.cfg.CheckChannel(channel); err != nil {
			return "node " + c.cfg.NodeID + " cannot use channel " + a.Channel + ": " + err.Error()
		}
	}
	return ""
}

// ChannelError returns why the leader cannot use an alert's channel, or "" if it can. known is false if
// the leader has not reported on the channel.
func (c *Checker) ChannelError(a *model.Alert) (problem string, known bool) {
	if c.cfg.CallNode == nil || c.cfg.Cluster.Leader() == c.cfg.NodeID {
		return c.localChannelError(a), true
	}

	report := cmp.Or(c.NodeStatuses()[c.cfg.Cluster.Leader()], &NodeStatus{}).Channels
	if report == nil {
		return "", false
	}
	problem = report.Errors[channelID(a)]
	return problem, problem != "" || !report.Truncated
}
