// Package wallclock provides the clock for log entry timestamps and schedules. It is time.Now,
// except in builds with the chaos tag, where tests can make it jump.
package wallclock
