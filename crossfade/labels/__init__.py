"""Reads the user's labels for `evaluate`, `init`, `adapt` and the data sets `folder` and `footage`.

A label is found among the files (`files`) or in an export (`exports`), gets its frame (`assignment`), and is decoded to
ids (`masks`), which stand for classes (`classes`). `overview` then tells the user what was understood.

Where to mend what is misread:

    A file is taken for a photo, a label or a depth map, and is none
        by its path                             files.paths, with the words in media.pictures.names
        by its pixels                           media.pictures.content; files.kinds weighs the two
        among a renderer's passes or arrays     files.passes, files.arrays
    A mask has wrong ids or a wrong shape
        as a palette, 16 bits or an array       masks.stored_values, media.pictures.array_formats
        turned, or of another size              masks.exif_rotation, masks.resized_copies
        in any other way                        masks.reader
    A color gets the wrong class
        an exact one                            masks.reader, classes.id_table
        a dithered or anti-aliased one          masks.blended_colors
    An export is read wrongly
        of one tool                             exports.cvat, exports.coco, exports.yolo, …
        in a region's pixels or in overlaps     exports.shapes, exports.annotations, exports.corrections
    A class list is read wrongly
        in its syntax                           classes.formats
        in its names, ids or colors             classes.class_list, classes.synonyms
        or is that of another batch             batches
        or `init` takes the wrong one           classes.source_classes
    A label is given to the wrong frame
        by its name                             assignment.by_name for footage, files.paths for a folder of images
        by the picture that it was drawn on     assignment.by_picture, media.pictures.likeness
        by the video that an export names       assignment.stated_videos, exports.cvat_videos
        where these disagree                    assignment.match
"""
