"""The messages in ROS 1 bags, ROS 2 bags and MCAP files, behind one interface.

`rosbags` reads the bags, and decodes the messages of all three. Of MCAP files it takes only those that ROS 2 has
written, so single ones are read with `mcap`.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple, final

from mcap.reader import SeekingReader
from rosbags import rosbag1, rosbag2
from rosbags.serde import SerdeError
from rosbags.typesys import Stores, get_typestore
from rosbags.typesys.store import Typestore

from crossfade.data.video.tracks import bag_kind
from crossfade.errors import UserError, first_line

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
    """

    topics: dict[str, Topic]
    start: int
    end: int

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
    def __init__(self, file: BinaryIO) -> None:
        self._reader = SeekingReader(file, validate_crcs=True)
        summary = self._reader.get_summary()
        self._is_indexed = bool(summary and summary.chunk_indexes)  # without an index, sorting would load all messages
        if summary and summary.statistics and summary.statistics.channel_message_counts and summary.schemas:
            schemas, channels, statistics = summary.schemas, summary.channels, summary.statistics
            counts = Counter(statistics.channel_message_counts)
            self.start, self.end = statistics.message_start_time, statistics.message_end_time
        else:
            schemas, channels, counts, self.start, self.end = {}, {}, Counter(), 2**64, 0
            for schema, channel, message in self._reader.iter_messages(log_time_order=self._is_indexed):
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
        found = self._reader.iter_messages([topic], log_time_order=self._is_indexed, starting_at=start)
        return ((message.log_time, message.data) for _, _, message in found)


class DamagedBagError(UserError):
    """A bag cannot be opened, or cannot be read to its end."""


@contextmanager
def open_bag(path: Path) -> Iterator[Bag]:
    """Open a file or the folder of a ROS 2 bag; any failure within the block becomes a `DamagedBagError`."""
    kind = None
    try:
        if path.is_file():
            with path.open("rb") as file:
                kind = bag_kind(file.read(16))
                if kind == "mcap":
                    file.seek(0)
                    yield _Mcap(file)
                    return
        with (rosbag1.Reader if kind == "ros1" else rosbag2.Reader)(path) as reader:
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
