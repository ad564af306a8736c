"""The retired options of data sets; `<kind>` stands for the name of any entry of that kind."""

RETIRED: dict[str, object] = {
    "data_sets.<bdd>.after": 0,
    "data_sets.<bdd>.frame": 307,
    "data_sets.<bdd>.images": "images/10k",
    "data_sets.<bdd>.labeled": "still",
    "data_sets.<bdd>.labels": "labels/sem_seg/masks",
    "data_sets.<bdd>.listed_from": ...,
    "data_sets.<bdd>.lists": {},
    "data_sets.<bdd>.rate": 30.0,
    "data_sets.<bdd>.stride": 1,
    "data_sets.<camvid>.after": 0,
    "data_sets.<camvid>.rate": 30.0,
    "data_sets.<cityscapes>.rate": 17.0,
    "data_sets.<footage>.cut": 2.5,
    "data_sets.<footage>.still": 1.0,
    "data_sets.<synthia>.camera": "Stereo_Left/Omni_F",
    "data_sets.<synthia>.rate": 5.0,
    "data_sets.<viper>.rate": 15.0,
    "data_sets.<viper>.without_ego": True,
    "data_sets.<vspw>.rate": 15.0,
}
