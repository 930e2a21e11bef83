"""Runs a prepared statement in MySQL's binary protocol on a PyMySQL connection, which supports only text."""

import re
import struct
from typing import TYPE_CHECKING, Any

from comparison import Answer
from pymysql.constants import COMMAND, FIELD_TYPE, FLAG
from pymysql.protocol import FieldDescriptorPacket, OKPacketWrapper

if TYPE_CHECKING:
    from collections.abc import Sequence

# A parameter's type code, and its value as text.
Parameter = tuple[int, str]
NUMBER_FORMATS = {
    FIELD_TYPE.TINY: "b",
    FIELD_TYPE.SHORT: "h",
    FIELD_TYPE.YEAR: "h",
    FIELD_TYPE.LONG: "i",
    FIELD_TYPE.INT24: "i",
    FIELD_TYPE.LONGLONG: "q",
    FIELD_TYPE.FLOAT: "f",
    FIELD_TYPE.DOUBLE: "d",
}
DATE_TYPES = (FIELD_TYPE.DATE, FIELD_TYPE.DATETIME, FIELD_TYPE.TIMESTAMP)
DATE_FORMAT, TIME_FORMAT = "<HBBBBBI", "<BIBBBI"


def encode(kind: int, text: str) -> bytes:
    if kind == FIELD_TYPE.NULL:
        return b""
    if kind in NUMBER_FORMATS:
        return struct.pack(f"<{NUMBER_FORMATS[kind]}", float(text) if kind == FIELD_TYPE.DOUBLE else int(text))
    whole, _, fraction = text.partition(".")
    fields, data = [*map(int, re.findall(r"\d+", whole)), 0, 0, 0], text.encode()
    if kind in DATE_TYPES:
        data = struct.pack(DATE_FORMAT, *fields[:6], int(fraction.ljust(6, "0")))
    elif kind == FIELD_TYPE.TIME:
        data = struct.pack(TIME_FORMAT, text.startswith("-"), *divmod(fields[0], 24), *fields[1:3], 0)
    return bytes([len(data)]) + data


def decode(packet: Any, column: Any) -> bytes:
    """Reads one cell and returns its text."""
    if code := NUMBER_FORMATS.get(column.type_code):
        code = code.upper() if column.flags & FLAG.UNSIGNED and code not in "fd" else code
        return str(packet.read_struct(f"<{code}")[0]).encode()
    data: bytes = packet.read_length_coded_string()
    if column.type_code in DATE_TYPES:
        text = b"%04d-%02d-%02d %02d:%02d:%02d.%06d" % struct.unpack(DATE_FORMAT, data.ljust(11, b"\0"))
        return text[:10] if column.type_code == FIELD_TYPE.DATE else text.removesuffix(b".000000")
    if column.type_code == FIELD_TYPE.TIME:
        is_negative, days, hours, *rest = struct.unpack(TIME_FORMAT, data.ljust(12, b"\0"))
        return (b"%s%02d:%02d:%02d.%06d" % (b"-" * is_negative, days * 24 + hours, *rest)).removesuffix(b".000000")
    return data


def prepare(session: Any, sql: str) -> bytes:
    """Returns the statement's handle."""
    send, read = session._execute_command, session._read_packet  # noqa: SLF001
    send(COMMAND.COM_STMT_PREPARE, sql)
    handle, *counts = read().read_struct("<x4sHH")
    for _ in range(sum(count + 1 for count in counts if count)):
        read()
    return bytes(handle)


def execute_prepared(session: Any, handle: bytes, parameters: Sequence[Parameter]) -> Answer:
    send, read = session._execute_command, session._read_packet  # noqa: SLF001
    nulls = sum(1 << at for at, (kind, _) in enumerate(parameters) if kind == FIELD_TYPE.NULL)
    types = b"".join(struct.pack("<H", kind) for kind, _ in parameters)
    values = b"".join(encode(*parameter) for parameter in parameters)
    header = handle + struct.pack("<BI", 0, 1) + nulls.to_bytes((len(parameters) + 7) // 8, "little")
    send(COMMAND.COM_STMT_EXECUTE, header + b"\1" + types + values)
    if (first := read()).is_ok_packet():
        return Answer(affected=OKPacketWrapper(first).affected_rows)
    columns, rows = [read(FieldDescriptorPacket) for _ in range(first.read_length_encoded_integer())], []
    read()
    while not (packet := read()).is_eof_packet():
        nulls = int.from_bytes(packet.read(1 + (len(columns) + 9) // 8), "little") >> 10
        rows.append(tuple(None if nulls >> at & 1 else decode(packet, column) for at, column in enumerate(columns)))
    return Answer([([column.type_code for column in columns], tuple(rows))])


def close(session: Any, handle: bytes) -> None:
    session._execute_command(COMMAND.COM_STMT_CLOSE, handle)  # noqa: SLF001


def execute(session: Any, sql: str, parameters: Sequence[Parameter]) -> Answer:
    """Prepares, executes and closes a statement. An error raises PyMySQL's exception."""
    handle = prepare(session, sql)
    try:
        return execute_prepared(session, handle, parameters)
    finally:
        close(session, handle)
