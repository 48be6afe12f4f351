package budget

import (
	"testing"
	"testing/synctest"
)

func TestSemaphoreAdmitsOneOperationOnASmallHeap(t *testing.T) {
	defer SizeSemaphores(maxSlots * heapBytesPerSlot)
	synctest.Test(t, func(t *testing.T) {
		SizeSemaphores(80 << 20)
		leave := AcquireForValue(largeValueBytes + 1)
		entered := false
		go func() {
			defer AcquireForValue(largeValueBytes + 1)()
			entered = true
		}()
		synctest.Wait()
		if entered {
			t.Error("two large values were decoded at the same time")
		}
		// Small values and other kinds of work do not wait.
		AcquireForValue(largeValueBytes)()
		ClientParsing.Acquire()()
		StoredParsing.Acquire()()

		leave()
		synctest.Wait()
		if !entered {
			t.Error("the second value still waits")
		}
	})
}
