package reach

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/trust/store"
)

// bandsFile maps each place to its band, as JSON.
const bandsFile = "bands"

// loadBands returns a usable map even with an error.
func loadBands(dir *store.Dir) (map[string]band, error) {
	bands, numbers := map[string]band{}, map[string]uint8{}
	data, err := dir.Read(bandsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return bands, nil
	}
	if err != nil {
		return bands, err
	}
	if err := json.Unmarshal(data, &numbers); err != nil {
		return bands, err
	}
	for place, number := range numbers {
		bands[place] = band{number: min(number, lastBand)}
	}
	return bands, nil
}

// saveBands stores the bands after each change, until ctx ends. A write can take seconds, which must not delay a probe.
func (m *Monitor) saveBands(ctx context.Context) {
	saved := map[string]uint8{}
	if stored, err := loadBands(m.config.Dir); err == nil {
		saved = numbersOf(stored)
	}
	for range m.moved.Watch(ctx) {
		m.mu.Lock()
		numbers := numbersOf(m.bands)
		m.mu.Unlock()
		if maps.Equal(numbers, saved) {
			continue
		}
		data, err := json.Marshal(numbers)
		if err == nil {
			err = m.config.Dir.Write(bandsFile, data)
		}
		if err == nil {
			saved = numbers
			continue
		}
		m.config.Log.Warn("cannot store the latency bands; after a restart they are measured again", "err", err)
		backoff.Sleep(ctx, time.Minute)
		m.moved.Ring()
	}
}

func numbersOf(bands map[string]band) map[string]uint8 {
	numbers := map[string]uint8{}
	for place, b := range bands {
		if b.number != 0 {
			numbers[place] = b.number
		}
	}
	return numbers
}
