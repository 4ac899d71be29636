package drill

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// trendWindow is the maximum number of earlier drills that a drill is compared with.
const trendWindow = 5

// Trends returns, for each score, its confirmation gap divided by the median gap of up to five
// earlier drills with the same fault. The value is 0 if there is no such drill.
func Trends(scores []Score) []float64 {
	before := map[string][]float64{}
	out := make([]float64, len(scores))
	for i, s := range scores {
		last := before[s.Fault]
		if len(last) > 0 {
			sorted := slices.Sorted(slices.Values(last))
			if median := sorted[len(sorted)/2]; median > 0 {
				out[i] = s.ConfirmGap / median
			}
		}
		last = append(last, s.ConfirmGap)
		before[s.Fault] = last[max(0, len(last)-trendWindow):]
	}
	return out
}

// endsMidLine reports whether a file is not empty and lacks a final newline.
func endsMidLine(path string) bool {
	all, err := os.ReadFile(path)
	return err == nil && len(all) > 0 && all[len(all)-1] != '\n'
}

// AppendHistory appends a score to a history file, which has one JSON object per line. It creates
// the file if necessary.
func AppendHistory(path string, s *Score) error {
	line, err := json.Marshal(s)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("save the score: %w", err)
	}
	line = append(line, '\n')
	if endsMidLine(path) {
		line = append([]byte{'\n'}, line...)
	}
	_, err = f.Write(line)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("save the score: %w", err)
	}
	return nil
}

// ReadHistory returns the scores in a history file, oldest first. It skips lines that it cannot
// parse.
func ReadHistory(path string) ([]Score, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no drill has been recorded yet: %s does not exist", path)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all []Score
	read := 0
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for ; lines.Scan(); read++ {
		var s Score
		if json.Unmarshal(lines.Bytes(), &s) == nil { // a full disk may have truncated a line
			all = append(all, s)
		}
	}
	if len(all) == 0 && read > 0 {
		return nil, fmt.Errorf("%s contains no drill scores", path)
	}
	return all, lines.Err()
}
