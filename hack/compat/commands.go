package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var flagLine = regexp.MustCompile(`^ +(?:(-\w), )?(--[\w-]+)`)

// commandLines lists every command and flag that the binaries' help shows. With inherited it repeats a command's
// inherited flags, so that a flag may move to a parent command.
func commandLines(tree string, inherited bool) ([]string, error) {
	var lines []string
	for queue := []string{"isthmus", "isthmus-controlplane", "isthmus-proxy"}; len(queue) > 0; queue = queue[1:] {
		command := queue[0]
		words := strings.Fields(command)
		help, err := exec.Command(filepath.Join(tree, "bin", words[0]), append(words[1:], "--help")...).Output()
		if err != nil {
			return nil, fmt.Errorf("run %s --help: %w", command, err)
		}
		flags, children := parseHelp(string(help), inherited)
		lines = append(lines, "command "+command)
		for _, flag := range flags {
			lines = append(lines, "flag "+command+" "+flag)
		}
		for _, child := range children {
			queue = append(queue, command+" "+child)
		}
	}
	return lines, nil
}

// isHiddenCommand reports whether a line of a list names a command that exists, although its parent's help omits it or has another name.
func isHiddenCommand(tree, line string) bool {
	words := strings.Fields(line)
	if words[0] != "command" {
		return false
	}
	help, err := exec.Command(filepath.Join(tree, "bin", words[1]), append(words[2:], "--help")...).Output()
	return err == nil && describes(string(help), words[1:])
}

// describes reports whether help is that of a command. For an unknown command, cobra prints the help of its parent.
func describes(help string, command []string) bool {
	wordsBelow := func(heading string) []string {
		_, rest, _ := strings.Cut(help, heading+"\n")
		line, _, _ := strings.Cut(rest, "\n")
		return strings.Fields(strings.ReplaceAll(line, ",", " "))
	}
	usage, last := wordsBelow("Usage:"), len(command)-1
	if last >= len(usage) {
		return false
	}
	aliases := wordsBelow("Aliases:") // the first is the command's own name
	return usage[last] == command[last] || slices.Contains(aliases, command[last]) && aliases[0] == usage[last]
}

// isHiddenFlag reports whether a line of a list names a flag that its command accepts, although the help omits it.
func isHiddenFlag(tree, line string) bool {
	words := strings.Fields(line)
	if words[0] != "flag" {
		return false
	}
	// --help comes first, so that the flag cannot take it as a value, and the command never runs.
	args := slices.Insert(words[2:], len(words)-3, "--help")
	out, err := exec.Command(filepath.Join(tree, "bin", words[1]), args...).CombinedOutput()
	return err == nil || strings.Contains(string(out), "flag needs an argument")
}

// parseHelp reads cobra's help text.
func parseHelp(help string, inherited bool) (flags, children []string) {
	_, help, _ = strings.Cut(help, "Usage:\n")
	section := "Usage:"
	for line := range strings.Lines(help) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case line[0] != ' ':
			section = strings.TrimSpace(line)
		case section == "Flags:" || section == "Global Flags:" && inherited:
			if m := flagLine.FindStringSubmatch(line); m != nil && m[2] != "--help" {
				flags = append(flags, strings.Fields(m[1]+" "+m[2])...)
			}
		case section == "Usage:", section == "Aliases:", section == "Examples:", section == "Global Flags:":
		case words[0] != "help" && words[0] != "completion": // any other section is a group of commands
			children = append(children, words[0])
		}
	}
	return flags, children
}
