package convergence

import (
	"math"
	"time"
)

// LatencyHistogram records any number of durations in bounded memory. Its buckets start at 10
// microseconds and grow by 10 % each. The zero value is ready to use.
type LatencyHistogram struct {
	buckets [histogramBuckets]int64
	count   int64
	failed  int64
	worst   time.Duration
	sum     time.Duration
}

const (
	histogramMin     = 10 * time.Microsecond
	histogramGrowth  = 1.1
	histogramBuckets = 180 // the buckets cover durations of up to 4 minutes
)

// Observe records the duration of one call.
func (t *LatencyHistogram) Observe(d time.Duration, failed bool) {
	bucket := 0
	if d > histogramMin {
		bucket = min(int(math.Ceil(math.Log(float64(d)/float64(histogramMin))/math.Log(histogramGrowth))), histogramBuckets-1)
	}
	t.buckets[bucket]++
	t.count++
	t.sum += d
	t.worst = max(t.worst, d)
	if failed {
		t.failed++
	}
}

// Distribution returns a summary of the recorded durations.
func (t *LatencyHistogram) Distribution() Distribution {
	return Distribution{Count: t.count, Failed: t.failed, Median: t.median().Microseconds(),
		Worst: t.worst.Microseconds(), Sum: t.sum.Microseconds()}
}

// median returns the upper bound of the bucket that contains the median, but at most the longest
// recorded duration.
func (t *LatencyHistogram) median() time.Duration {
	var counted int64
	for i, n := range t.buckets {
		if counted += n; n > 0 && 2*counted >= t.count {
			return min(time.Duration(float64(histogramMin)*math.Pow(histogramGrowth, float64(i))), t.worst)
		}
	}
	return 0
}
