"""The messages in ROS 1 bags, ROS 2 bags and MCAP files, behind one interface.

`rosbags` reads the bags, and decodes the messages of all three. Of MCAP files it takes only those that ROS 2 has
written, so single ones are read with `mcap`.
"""

import os
import struct
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple, final

from mcap.exceptions import EndOfFile
from mcap.reader import NonSeekingReader, SeekingReader
from mcap.stream_reader import CRCValidationError
from mcap.writer import MCAP0_MAGIC
from rosbags import rosbag1, rosbag2
from rosbags.serde import SerdeError
from rosbags.typesys import Stores, get_typestore
from rosbags.typesys.store import Typestore
from zstandard import ZstdError

from crossfade.core.errors import UserError, first_line
from crossfade.media.video.bag_compression import METADATA, compression_mode, unpacked
from crossfade.media.video.tracks import bag_kind, is_bag_folder

_REPAIRS = {"ros1": "rosbag reindex", "mcap": "mcap recover"}


class Topic(NamedTuple):
    """The messages of one name.

    Attributes:
        kind: their type, as ROS 2 spells it, such as "sensor_msgs/msg/Image".
        encoding: how they are serialized, such as "ros1" or "cdr".
        messages: their number.
    """

    kind: str
    encoding: str
    messages: int

    def deserialize(self, data: bytes) -> Any:
        """Decode a message of a standard type, which the bag need not define."""
        if self.encoding != "ros1":
            return _standard_types(Stores.ROS2_HUMBLE).deserialize_cdr(data, self.kind)
        types = _standard_types(Stores.ROS1_NOETIC)
        try:
            return types.deserialize_ros1(data, self.kind)
        except SerdeError:  # RealSense's SDK appends four bytes to every image, under the standard's name
            return types.deserialize_ros1(data[:-4], self.kind)


@cache
def _standard_types(distribution: Stores) -> Typestore:
    return get_typestore(distribution)


class Bag(ABC):
    """An open bag.

    Attributes:
        topics: those that have messages, by name.
        start, end: nanoseconds at which its first and its last message were recorded.
        is_cut: whether its end is missing, as after a recorder was killed.
    """

    topics: dict[str, Topic]
    start: int
    end: int
    is_cut = False

    @abstractmethod
    def messages(self, topic: str, start: int | None = None) -> Iterator[tuple[int, bytes]]:
        """Yield (nanoseconds at which it was recorded, data) for the messages of a topic, from a time on."""


@final
class _RosBag(Bag):
    def __init__(self, reader: rosbag1.Reader | rosbag2.Reader) -> None:
        self._reader, self.start, self.end = reader, reader.start_time, reader.end_time
        encoding = "ros1" if isinstance(reader, rosbag1.Reader) else "cdr"
        self.topics = {}
        for each in (connection for connection in reader.connections if connection.msgcount):
            earlier = self.topics[each.topic].messages if each.topic in self.topics else 0  # one for each publisher
            self.topics[each.topic] = Topic(each.msgtype, encoding, earlier + each.msgcount)

    def messages(self, topic: str, start: int | None = None) -> Iterator[tuple[int, bytes]]:
        connections = [connection for connection in self._reader.connections if connection.topic == topic]
        return ((recorded, data) for _, recorded, data in self._reader.messages(connections, start))


@final
class _Mcap(Bag):
    def __init__(self, file: BinaryIO, partly: bool) -> None:
        file.seek(-len(MCAP0_MAGIC), os.SEEK_END)
        self.is_cut = partly and file.read() != MCAP0_MAGIC
        file.seek(0)
        self._file, self._reader = file, SeekingReader(file, validate_crcs=True)
        summary = None if self.is_cut else self._reader.get_summary()
        self._is_indexed = bool(summary and summary.chunk_indexes)  # without an index, sorting would load all messages
        if summary and summary.statistics and summary.statistics.channel_message_counts and summary.schemas:
            schemas, channels, statistics = summary.schemas, summary.channels, summary.statistics
            counts = Counter(statistics.channel_message_counts)
            self.start, self.end = statistics.message_start_time, statistics.message_end_time
        else:
            schemas, channels, counts, self.start, self.end = {}, {}, Counter(), 2**64, 0
            for schema, channel, message in self._read(None, None):
                schemas |= {schema.id: schema} if schema else {}
                channels[channel.id] = channel
                counts[channel.id] += 1
                self.start, self.end = min(self.start, message.log_time), max(self.end, message.log_time)
        self.topics = {}
        for channel in (channel for channel in channels.values() if counts[channel.id]):
            kind = schemas[channel.schema_id].name if channel.schema_id else ""
            earlier = self.topics[channel.topic].messages if channel.topic in self.topics else 0
            self.topics[channel.topic] = Topic(
                kind.replace("/msg/", "/").replace("/", "/msg/"), channel.message_encoding, earlier + counts[channel.id]
            )

    def messages(self, topic: str, start: int | None = None) -> Iterator[tuple[int, bytes]]:
        return ((message.log_time, message.data) for _, _, message in self._read([topic], start))

    def _read(self, topics: list[str] | None, start: int | None) -> Iterator[tuple[Any, Any, Any]]:
        if not self.is_cut:
            yield from self._reader.iter_messages(topics, log_time_order=self._is_indexed, starting_at=start)
            return
        self._file.seek(0)
        with suppress(EndOfFile, struct.error, CRCValidationError, ZstdError):  # the last record, which is incomplete
            yield from NonSeekingReader(self._file, True).iter_messages(topics, log_time_order=False, starting_at=start)


class DamagedBagError(UserError):
    """A bag cannot be opened, or cannot be read to its end."""


@contextmanager
def open_bag(path: Path, partly: bool = False) -> Iterator[Bag]:
    """Open a file or the folder of a ROS 2 bag; any failure within the block becomes a `DamagedBagError`.

    With `partly`, an MCAP file without its end is read as far as it goes.
    """
    kind = None
    try:
        if path.is_file():
            if is_bag_folder(path.parent) and compression_mode(path.parent) == "message":
                raise UserError(f"the messages in {path} are compressed: give the folder of its bag, {path.parent}")
            with path.open("rb") as file:
                kind = bag_kind(file.read(16))
                if kind == "mcap":
                    yield _Mcap(file, partly)
                    return
        copy = None
        if path.is_dir() and compression_mode(path) == "file":
            copy = unpacked(path.absolute(), (path / METADATA).stat().st_mtime_ns)
        with (rosbag1.Reader if kind == "ros1" else rosbag2.Reader)(Path(copy.name) if copy else path) as reader:
            yield _RosBag(reader)
    except (UserError, MemoryError):
        raise
    except SerdeError as error:
        raise DamagedBagError(
            f"a message in {path} is not of the standard type that it names ({first_line(error).rstrip('.')}): choose "
            "another topic, or convert this one to a video"
        ) from error
    except Exception as error:  # the libraries let the errors of decompressors, of SQLite and of assertions through
        raise DamagedBagError(
            f"the bag {path} cannot be read ({first_line(error).rstrip('.')}): copy it again or, if its recording was "
            f"interrupted, repair it with `{_REPAIRS.get(kind or '', 'ros2 bag reindex')}`"
        ) from error
