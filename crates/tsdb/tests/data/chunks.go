// Prints chunks.txt, which has encodings that Debian's Prometheus is too old to write. In an empty directory:
//
//	go mod init chunks && go get github.com/prometheus/prometheus@v0.316.0
//	go run -mod=mod chunks.go > chunks.txt
//
// Each line has a chunk, and then the samples that were put into it as remote write messages. All are in hex.
package main

import (
	"fmt"
	"math"
	"math/rand"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

type message interface{ Marshal() ([]byte, error) }

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func line(chunk chunkenc.Chunk, count int, add func(chunkenc.Appender, int) message) {
	appender, samples := must(chunk.Appender()), ""
	for n := range count {
		samples += fmt.Sprintf(" %x", must(add(appender, n).Marshal()))
	}
	fmt.Printf("%02x%x%s\n", byte(chunk.Encoding()), chunk.Bytes(), samples)
}

func main() {
	random := rand.New(rand.NewSource(1))
	values := []float64{math.Float64frombits(value.StaleNaN), 1, 1, 2, 3, -0.1}
	changes := []int64{0, 0, 0, 0, 0, 4095, -4096, 4096, -524288, 524288}
	for variant, count := range []int{140, 30, 30, 30} {
		time, interval, start := int64(1e12), int64(1e8), int64(variant%2)*1000
		line(chunkenc.NewXOR2Chunk(), count, func(appender chunkenc.Appender, n int) message {
			interval += changes[random.Intn(len(changes))]
			time += interval
			sample := values[random.Intn(len(values))]
			if n == 0 {
				sample = values[variant]
			}
			if variant > 0 && n%9 == variant {
				start = time - 5
			}
			appender.Append(start, time, sample)
			return &writev2.Sample{Value: sample, Timestamp: time, StartTimestamp: start}
		})
	}
	custom := func(n int) *histogram.Histogram {
		size := int64(9 - n)
		return &histogram.Histogram{
			CounterResetHint: histogram.GaugeType, Count: uint64(3 * size), Sum: float64(size) / 3,
			Schema: histogram.CustomBucketsSchema, CustomValues: []float64{-1, 0, 0.005, math.Pi, 1e9},
			PositiveSpans: []histogram.Span{{Offset: 1, Length: 2}}, PositiveBuckets: []int64{size, size},
		}
	}
	line(chunkenc.NewHistogramChunk(), 4, func(appender chunkenc.Appender, n int) message {
		_, _, _, err := appender.AppendHistogram(nil, 0, int64(n*n), custom(n), true)
		sample := writev2.FromIntHistogram(0, int64(n*n), custom(n))
		return must(&sample, err)
	})
	line(chunkenc.NewFloatHistogramChunk(), 4, func(appender chunkenc.Appender, n int) message {
		_, _, _, err := appender.AppendFloatHistogram(nil, 0, int64(n*n), custom(n).ToFloat(nil), true)
		sample := writev2.FromFloatHistogram(0, int64(n*n), custom(n).ToFloat(nil))
		return must(&sample, err)
	})
}
