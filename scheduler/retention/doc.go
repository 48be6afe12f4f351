// Package retention forgets what has been kept for long enough: ended jobs, agents that
// have been gone for long, and the oldest part of the stored feed. It is one of the
// leader's services. Nobody waits for it, so it works in small steps with pauses between
// them. How long things are kept is in the settings of the cluster.
package retention
