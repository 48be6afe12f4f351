// Package pauses ends the pauses of queues, of types of jobs and of limits when their time has come. It
// is one of the leader's services. (A single job that is paused until a time comes due like
// one that is delayed: that is the scheduler's.)
//
// When a pause ends is in the row of what is paused, so whoever leads next knows it, too. The
// command to resume names the end that was looked at: somebody who has given the pause
// another end in the meantime wins.
package pauses
