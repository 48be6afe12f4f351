package budget

import (
	"testing"
	"testing/synctest"
)

func TestSemaphoreAdmitsOneOperationOnASmallHeap(t *testing.T) {
	defer ResizeSemaphoresForHeap(maxSlots * heapBytesPerSlot)
	synctest.Test(t, func(t *testing.T) {
		ResizeSemaphoresForHeap(80 << 20)
		release := AcquireForValue(largeValueBytes + 1)
		entered := false
		go func() {
			defer AcquireForValue(largeValueBytes + 1)()
			entered = true
		}()
		synctest.Wait()
		if entered {
			t.Error("two large values were decoded at the same time")
		}
		// While the large value holds the semaphore, small values and other kinds of work must
		// proceed without waiting.
		AcquireForValue(largeValueBytes)()
		ClientParsing.Acquire()()
		StoredParsing.Acquire()()

		release()
		synctest.Wait()
		if !entered {
			t.Error("the second value is still blocked after the first was released")
		}
	})
}
