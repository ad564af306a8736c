"""A software renderer of synthetic street scenes: labeled driving video with exact flow, occlusion and depth.

Reading order: `geometry` (meshes) → `vehicles`, `people`, `buildings`, `plants` (the contents of a town) →
`appearance`, `looks` (rendering styles, including the colors of cars) → `ground`, `plan`, `town`, `scene` (a town with
its traffic) → `raster`, `view` (what each pixel sees) → `texture`, `materials`, `shading` (its color) → `sensor` (the
camera) → `render` (videos). `crossfade.datasets.street` writes them to files.

Known faults, which stay because a correction would change every result on rendered scenes: beyond 144 m of a drive,
shadows are read from the edge of the shadow map; motion blur is off-center by a tenth of the movement; crossings on the
border of two stretches of road are missing; vehicles in side streets drive on the wrong side.

World: x forward, y left, z up, meters. Camera: x right, y down, z forward. Pixel centers have whole coordinates.
"""
