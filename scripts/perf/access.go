//go:build ignore

package main

import "fmt"

// printAccessCost prints the throughput of a secured cluster relative to a plain one. Each ratio comes
// from two consecutive runs, so that a slow change in the machine's speed cancels out.
func printAccessCost(args []string) error {
	results, _, err := readResults(args[0])
	if err != nil {
		return err
	}
	fmt.Printf("%-12s %14s %14s %14s  %s\n", "submissions", "plain jobs/s", "secured jobs/s", "secured/plain", "range")
	for _, load := range []string{"batched", "single"} {
		plain, secured := &Measurement{Values: results["plain/"+load+"/rate"]}, &Measurement{Values: results["secured/"+load+"/rate"]}
		if len(plain.Values) == 0 || len(plain.Values) != len(secured.Values) {
			return fmt.Errorf("got %d plain and %d secured results for %s submissions, want pairs", len(plain.Values), len(secured.Values), load)
		}
		ratios := new(Measurement)
		for i, rate := range plain.Values {
			ratios.Values = append(ratios.Values, secured.Values[i]/rate)
		}
		fmt.Printf("%-12s %14.0f %14.0f %14.3f  %.3f – %.3f\n", load, plain.median(), secured.median(), ratios.median(), ratios.min(), ratios.max())
	}
	return nil
}
