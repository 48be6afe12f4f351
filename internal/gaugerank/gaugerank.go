package gaugerank

import "math"

// LagHeartbeats is the number of heartbeats for which an unfinished job or call counts as unreported. The
// first heartbeat may be sent before the handler has put any load on the machine.
const LagHeartbeats = 2

// unreportedPerScale is the number of unreported jobs or calls that weigh as much as the largest reading.
const unreportedPerScale = 4

// Magnitude returns the size of the reading behind a result of model.Placement.GaugeRank. It returns zero
// if the agent has no finite reading.
func Magnitude(reportedRank float64) float64 {
	if math.IsInf(reportedRank, 0) {
		return 0
	}
	return math.Abs(reportedRank)
}

// Expected returns the rank that an agent is expected to report once its gauge shows its unreported jobs or
// calls. The scale is the largest Magnitude among the eligible agents. Lower ranks are preferred.
func Expected(reportedRank float64, unreported int, scale float64) float64 {
	return reportedRank + float64(unreported)*(scale/unreportedPerScale)
}
