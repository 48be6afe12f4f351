package output

// NoData is the value that Sparkline draws as a space.
const NoData = -1

// Sparkline draws one bar for each value, scaled to the largest value. Zero is drawn as a dot.
func Sparkline(values []int64) string {
	bars := []rune("·▁▂▃▄▅▆▇█")
	peak := int64(1)
	for _, n := range values {
		peak = max(peak, n)
	}

	line := make([]rune, len(values))
	for i, n := range values {
		line[i] = ' '
		if n >= 0 {
			line[i] = bars[(n*8+peak-1)/peak] // rounds up, so that only zero gets the dot
		}
	}
	return string(line)
}
