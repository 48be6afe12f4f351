package expression

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestParseFloatAgreesWithStrconv(t *testing.T) {
	t.Parallel()
	texts := []string{"5e-324", "2.4703282292062327e-324", "2.4703282292062328e-324", "-1e-400", "1.7976931348623159e308", "1E+400", "0e300", "1e999999999"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		if f := math.Float64frombits(random.Uint64()); !math.IsNaN(f) && !math.IsInf(f, 0) {
			texts = append(texts, strconv.FormatFloat(f, 'e', random.IntN(25)-1, 64))
		}
	}
	for _, text := range texts {
		want, _ := strconv.ParseFloat(text, 64)
		if got := parseFloat(text); math.Float64bits(got) != math.Float64bits(want) {
			t.Errorf("parseFloat(%s) = %v, want %v", text, got, want)
		}
	}
}
