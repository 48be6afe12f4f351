package budget

import (
	"testing"
	"testing/synctest"
)

func TestGateAdmitsOneOperationOnASmallHeap(t *testing.T) {
	defer LimitGates(maxGateSlots * gateBytes)
	synctest.Test(t, func(t *testing.T) {
		LimitGates(80 << 20)
		leave := EnterValue(largeValue + 1)
		entered := false
		go func() {
			defer EnterValue(largeValue + 1)()
			entered = true
		}()
		synctest.Wait()
		if entered {
			t.Error("two large values were decoded at the same time")
		}
		// Small values and other kinds of work do not wait.
		EnterValue(largeValue)()
		Submitted.Enter()()
		Stored.Enter()()

		leave()
		synctest.Wait()
		if !entered {
			t.Error("the second value still waits")
		}
	})
}
