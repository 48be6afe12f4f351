package record

import "github.com/orrery-io/orrery/api/job"

// ErrorTrendHours is the length of an ErrorTrend.
const ErrorTrendHours = 48

// ErrorTrend counts failures by hour, newest first.
type ErrorTrend [ErrorTrendHours]int64

// ShiftTrend takes hourly counts, newest first, that start with the hour of last. It returns them as
// a trend that starts with the hour of now. If last is later than now, it is treated as now.
func ShiftTrend(counts []int64, last, now job.Time) (trend ErrorTrend) {
	const hour = job.Time(job.Hour)
	elapsedHours := max(now/hour-last/hour, 0)
	copy(trend[min(elapsedHours, ErrorTrendHours):], counts)
	return trend
}
