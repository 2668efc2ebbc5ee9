// Package proto stands in for the protobuf library, of which etcd's Raft needs nothing here.
package proto

const ProtoPackageIsVersion2 = true

var Marshal any

func RegisterType(any, string)                                          {}
func RegisterEnum(string, map[int32]string, map[string]int32)           {}
func RegisterFile(string, []byte)                                       {}
func EnumName(names map[int32]string, value int32) string               { return names[value] }
func UnmarshalJSONEnum(map[string]int32, []byte, string) (int32, error) { panic("not needed") }
func CompactTextString(any) string                                      { return "" }
func Equal(any, any) bool                                               { panic("not needed") }
