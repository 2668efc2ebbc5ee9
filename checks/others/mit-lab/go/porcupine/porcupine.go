// Package porcupine stands in for the library with which the course's tester draws pictures since
// 2025. The tests of Raft decide nothing with it, and without it a build needs no download.
package porcupine

import "io"

type Annotation struct {
	ClientId                   int
	Start, End                 int64
	Tag, Description, Details  string
	TextColor, BackgroundColor string
}

type Operation struct {
	ClientId                int
	Call, Return            int64
	Input, Output, Metadata interface{}
}

type Model struct {
	Partition         func(history []Operation) [][]Operation
	Init              func() interface{}
	Step              func(state, input, output interface{}) (bool, interface{})
	Equal             func(first, second interface{}) bool
	DescribeOperation func(input, output interface{}) string
	DescribeState     func(state interface{}) string
}

type LinearizationInfo struct{}

func (*LinearizationInfo) AddAnnotations([]Annotation) {}

func Visualize(Model, LinearizationInfo, io.Writer) error { return nil }
